"""Write the bundled flow-portraits, whose only weights are the finder of keypointgan-faces.

python tools/zoo/make_portraits.py
"""

import argparse
import io
from pathlib import Path

import numpy as np
import torch
from PIL import Image
from talking_face import iter_talking_face

import zoo
from components.data.media.own_results import png_metadata
from components.data.synthetic.face_drawing import draw_face
from components.visualization.images import to_uint8
from registry import load_config
from registry.build import build_model
from registry.training.initial_weights import load_initial_weights
from registry.type_aliases import Array
from zoo.catalog.index import find_entry

NAME = "flow-portraits"
NOTES = """\
It makes a portrait speak, blink and move its head as the person in a clip does:

```bash
keypoint-zoo animate flow-portraits photo.jpg clip.mp4 --out speaking.mp4
```

**Ask both people for their consent**: the one in the picture, and the one in the clip, whose \
teeth and eyelids appear in the result. Do not present the result as a recording. The file says \
in its metadata that it is synthetic, but a program that converts it may drop that note.

The library's page of results "Animation" has its scores. The picture above shows drawn \
faces: the portrait, a frame of the clip, and the result.

### Where it fails

Little more than half of its results on everyday photographs look right, and many bad ones get no \
warning, so watch each one. Closed lips in the picture and calm speech in the clip work best.

- A picture that shows teeth, which then mix with the clip's or are smeared.
- A grimace, which tears the lips.
- A head that turns by more than about ten degrees is held back. The picture has no other \
side to show.
- Hands, hair or a microphone in front of the mouth or the eyes, narrow glasses and reflections.
- Bodies. Only the head and the neck move.
- It was scored on few people, nearly all with light skin. DINOv2 brings the biases of its own \
training images.

### Data

Only its finder of faces has learned. It is that of `keypointgan-faces`, whose card gives the \
credit and the terms of its data: FairFace and the Face Research Lab London Set under CC BY 4.0, \
and rooms of GMDCSA24 under the MIT licence."""


def animate_drawing(model: zoo.Model, size: int, num_frames: int) -> list[list[Array]]:
    """Return the frames of a drawn portrait, of a drawn clip, and of the animated portrait."""
    colours = {"skin": (130, 85, 60), "hair": (25, 20, 20), "shirt": (170, 70, 50)}
    picture = draw_face(size, backdrop=(215, 205, 175), **colours)
    frames = list(iter_talking_face(size, num_frames))
    images = torch.from_numpy(np.stack([picture, *frames])).movedim(-1, 1) / 255
    return [[picture] * num_frames, frames, [*map(to_uint8, model.transfer(images[0], images[1:]))]]


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    entry = find_entry(NAME)
    assert entry.config is not None
    assert entry.folder is not None
    cfg, preview = load_config(entry.config), io.BytesIO()
    model = build_model(cfg).eval()
    cfg, _ = load_initial_weights(model, cfg, Path(), zoo.initial_weights)
    image = np.hstack([frames[-1] for frames in animate_drawing(model, 192, 5)])
    Image.fromarray(image).save(preview, "PNG", optimize=True, pnginfo=png_metadata())
    zoo.save(
        model,
        entry.folder,
        name=NAME,
        license=entry.license,
        cfg=cfg,
        dtype=torch.float16,
        training={"steps": 0, "config": entry.config.name},
        images={"preview.png": preview.getvalue()},
        notes=NOTES,
        overwrite=True,
    )


if __name__ == "__main__":
    main()

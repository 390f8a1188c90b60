"""The image model of fomm-faces-flow: fomm_faces_flow.py on the heads of GRID's training speakers.

Paper: Lee et al., Unsupervised Landmark Detection for Video Generation. It has both of the paper's
losses, on the flow (eq. 6) and on features (eq. 7); ResNet-18 gives these in place of a VGG.
The base lists what else differs. Added here: each landmark stays near an anchor on the face.
Expects data/grid, which this command writes before it trains this config:
python tools/zoo/make_entry.py fomm-faces-flow RECORDINGS
Hardware: one CPU core for half an hour.
"""

_base_ = "fomm_faces_flow.py"

# the eyes; the upper and the lower lip, and the mouth's corners; chin, forehead and cheeks
anchors = (
    *((-0.22, -0.23), (0.22, -0.23), (0.0, 0.19), (0.0, 0.34), (-0.19, 0.25), (0.19, 0.25)),
    *((0.0, 0.54), (0.0, -0.6), (-0.46, 0.05), (0.46, 0.05)),
)

model = dict(encoder=dict(anchors=anchors, radius=0.75, strength=20.0, final_strength=6.0))
losses = dict(
    flow=dict(variance=0.015),
    perceptual=dict(
        type="losses/landmark_features",
        name="resnet18",
        weights="hf:timm/resnet18.a1_in1k",
        taps=("layer0",),
        variance=0.015,
        weight=0.01,
    ),
)
data = dict(
    train=dict(frame_dataset=dict(root="data/grid/train")),
    test=dict(
        type="datasets/frames", root="data/grid/test", image_size=_base_.image_size, pair="first"
    ),
)
train = dict(panels_every=0, measure_images=False)
evaluate = dict(metrics=dict(l1=dict(type="metrics/l1")), max_items=90)

"""The bundled entries that make_entry.py makes: how each is trained, and what its card says.

Each also has a row in zoo/index.json, with its package and the licence of its weights.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import person_data
import rodent_data
import rodent_scores

from registry.training.runner import train_and_evaluate
from zoo.catalog.index import find_entry
from zoo.tracking.training.recipe_training import train_recipe

NOTES_FILE = "notes.md"  # in the run: what its card says beyond the entry's own notes


def train_config(name: str) -> Path:
    """Train and evaluate the config of an entry, or resume it; return the folder of the run."""
    config = find_entry(name).config
    assert config is not None
    return train_and_evaluate(config, Path("runs", config.stem), resume="auto").work_dir


def train_parts(name: str) -> Path:
    """Train and join the parts of an entry's recipe, or resume them; return the run's folder."""
    config = find_entry(name).config
    assert config is not None
    train_recipe(config, run := Path("runs", config.stem), resume="auto", name=config.stem)
    return run


def train_ensemble(
    write: Callable[[], None], describe: Callable[[Path, Path], str] | None, name: str
) -> Path:
    """Write the data of an entry's recipe, train or resume it, and score it in other labs."""
    if not (mark := Path("data", f"{name}.written")).is_file():  # it would draw all crops again
        write()
        mark.touch()
    train_recipe(config := name.replace("-", "_"), run := Path("runs", config), resume="auto")
    if describe:
        notes = describe(Path("data", ENTRIES[name].recording), run)
        (run / NOTES_FILE).write_text(notes, encoding="utf-8")
    return run


@dataclass(frozen=True, kw_only=True)
class BundledEntry:
    """How an entry is made, and its notes.

    Attributes:
        recording: a key of ``RECORDINGS``.
        purpose: what it is for.
        split: what it learned from, and what it is scored on.
        failures: what it will fail on.
        train: takes the entry's name and returns a finished run with its metrics.json. It is called
            in the work folder, once data/RECORDING is prepared.
    """

    recording: str
    purpose: str
    split: str
    failures: tuple[str, ...]
    train: Callable[[str], Path] = train_config
    scored_on: tuple[str, str] | None = None  # the test data and their split, if they are others


NOT_FOR = (
    "**It is not for** identifying or watching anyone, or for showing anyone in a way to which "
    "they have not consented. How fair it is to people of different origin was not measured. "
    "It has seen no child, and its faces were filtered by brightness, which may have dropped "
    "darker skin more often."
)
KEYPOINTGAN_DESIGN = (
    "**It has learned from no picture with labelled points.** It has the two losses of "
    "KeypointGAN: a picture is rebuilt from its drawn skeleton, and a critic compares the points "
    "with unpaired poses. These parts differ from the paper:\n\n"
    "- The encoder is a small head on frozen DINOv2, and gives points in place of a skeleton "
    "image. So there is no regressor, and the critic sees coordinates.\n"
    "- The decoder rebuilds DINOv2's features in place of pixels, and only serves training. `swap` "
    "and `edit` move the picture's own pixels with the points.\n"
    "- Added losses make the points follow a known warp, have one peak each, and lie on average "
    "where the poses do.\n"
    "- A finder, which has learned from boxes, places the crop. A second view of the head, upright "
    "and mirrored, corrects the points."
)
FINDER_FAILURES = (
    "Heads that are tilted by more than about 40 degrees, seen from behind, or narrower than a "
    "twentieth of the picture's longer side. These get no points, or wrong ones."
)

ENTRIES = {
    "keypointgan-faces": BundledEntry(
        recording="fairface",
        purpose="It finds the 68 points of iBUG on every face of a photograph or a clip. `swap` "
        "and `edit` draw the paper's figures 9 and 10 with them, and `evaluate --judge "
        f"keypointgan-faces` takes it as the judge of an animation.\n\n{KEYPOINTGAN_DESIGN}\n"
        f"- The points are kept to the principal components of the poses.\n\n{NOT_FOR}",
        split="Its points are learned from 2,000 faces of FairFace, which its authors had aligned "
        "by a detector, and from 6,000 poses. Its settings, and five numbers that fit the poses to "
        "iBUG's way of labelling, were chosen on LFPW's labelled training faces. The table under "
        "Results scores 64 common test faces of 300-W, in crops that their true points have "
        "placed.",
        failures=(
            FINDER_FAILURES,
            "Profiles and hidden parts, which get points all the same.",
            "Eyelids and grimaces: its points hardly follow them.",
        ),
        scored_on=("300w", "test"),
        train=train_parts,
    ),
    "keypointgan-cats": BundledEntry(
        recording="oxford_cats",
        purpose="It finds the nine points of the CAT dataset on every cat of a photograph or a "
        "clip: the eyes, the mouth, and the tip and both corners of each ear. As in that data set, "
        "left is the picture's left. `swap` and `edit` move the head with them.\n\n"
        f"{KEYPOINTGAN_DESIGN}",
        split="Its points are learned from 2,000 of these heads, and from AwA's shapes without "
        "their pictures. Half of the boxes are by Oxford's annotators, and the others are "
        "model-labelled. AwA has one point at the base of an ear, so the offsets of CAT's two "
        "corners, the place of the mouth and the size of the poses were chosen on 154 labelled "
        "cats of CAT. The table under Results scores 64 others, in crops that their true points "
        "have placed.",
        failures=(
            FINDER_FAILURES,
            "Profiles, and ears that are folded or hidden, which get points all the same.",
            "A dog's head, which it now and then takes for a cat's.",
        ),
        scored_on=("cat-head", "test"),
        train=train_parts,
    ),
    "factorized-faces": BundledEntry(
        recording="fairface",
        purpose="It finds ten landmarks on every face of a photograph or a clip, and separates the "
        "face from its background. `keypoint-zoo edit factorized-faces photo.jpg --layer all --out "
        "layers.png` draws the paper's figure 7.\n\n"
        "**It has learned from no labelled point.** As in the paper, a perceptual loss asks it to "
        "rebuild a picture from its landmarks and from the appearance and the background of a "
        "warped copy. These parts differ from the paper:\n\n"
        "- The networks are far smaller, and the loss has ResNet-18 in place of a VGG.\n"
        "- The crop is closer, its centre counts most, and the target is warped too.\n"
        "- Each landmark is sought near an anchor. Added losses make it follow a known warp, have "
        "one peak, and lie on a part that looks alike in all faces.\n"
        "- The mask's area costs a little.\n"
        f"- A finder, which has learned from boxes, places the crop.\n\n{NOT_FOR}",
        split="Its landmarks and layers are learned from FairFace alone. Its settings were chosen "
        "on other faces of MAFL than are scored, but its crop is the second that was scored. The "
        "table under Results has the paper's "
        "regression, fitted on 2,880 of MAFL's training faces and scored on 225 of its test faces.",
        failures=(
            FINDER_FAILURES,
            "Drawing a likeness. It paints a small, soft face from ten colours and textures, so "
            "`swap` and `edit` show what it has learned, and make no usable photograph.",
            "Hair and neck, which count as background.",
        ),
        scored_on=("celeba", "mafl_test"),
        train=train_parts,
    ),
    "fomm-faces-flow": BundledEntry(
        recording="grid",
        purpose="It moves the face of a photograph as a clip shows it, or by itself with "
        "`forecast`. `keypoint-zoo edit fomm-faces-flow photo.jpg --layer all --out parts.png` "
        "shows its part maps.\n\n"
        "**It has learned from no labelled point.** It has both losses of Lee et al.: near each "
        "landmark, the motion must be the optical flow, and the result must have the true frame's "
        "features. These parts differ from the paper:\n\n"
        "- The landmarks come from a small head on frozen ResNet-18, and are sought near anchors.\n"
        "- The decoder moves the picture's own pixels, and paints only what they do not show.\n"
        "- The flow is that of dense inverse search, and the features are ResNet-18's.\n"
        "- Added losses compare the pixels, and make the landmarks follow a known warp.\n"
        "- Its recurrent network predicts how the points change, and not their affine maps.\n"
        "- A finder, which has learned from boxes, places the crop.\n\n"
        "**Ask for the consent** of whoever is shown, and do not present a result as a recording. "
        "It has seen few speakers, nearly all with light skin.",
        split="It learned from the 16 training speakers. The table under Results scores forecasts "
        "from one frame, in seven clips of other speakers and two of LivePortrait's examples.",
        failures=(
            FINDER_FAILURES,
            "Eyelids, teeth and turns of the head. `flow-portraits` follows a speaker better.",
            "A video from one picture says no words, and is the same each time.",
        ),
        train=train_parts,
    ),
    "keypointgan-upper-body": BundledEntry(
        recording="gestures",
        purpose="It finds the seven joints of BBC Pose on one person who faces the camera and is "
        "seen from the waist up: the head, at the nose, and the wrists, elbows and shoulders. It "
        "finds that person anywhere along an oblong picture, and `predict` gives no points if "
        "there is nobody.\n\n"
        "**It has learned from no labelled image, and has never seen a real person.** As in "
        "KeypointGAN, its joints have their names from poses that belong to none of its clips. "
        "`keypoint-zoo info` and the manual give its scores on real people. How fair it is to "
        "people of different skin tones was not measured.",
        split="It learned from 2,000 pairs of frames without labels, and from about 2,300 poses of "
        "other figures without their images. It is scored on further figures, with no regression.",
        failures=(
            "Whole or small bodies, several people, and views from the side or from behind. "
            "`factorized-people` handles more of these, and is more exact.",
            "Hands that are crossed or above the head. A joint outside the picture is put inside.",
            "It draws no picture: its decoder rebuilds features, and only serves its training.",
        ),
    ),
    "forecast-people": BundledEntry(
        recording="motion",
        purpose="It continues a clip of a person, at the size and the frame rate of that clip. A "
        "small network reads the joints of the last 0.8 seconds and predicts where they go. The "
        "weights of `factorized-people`, which it has unchanged, find these joints and draw the "
        "last frame in each predicted pose.\n\n"
        "**It has never seen KTH**, and is not the paper's model `forecast-kth`. It gives one "
        "likely future, and is not for decisions about anyone's safety or intentions.",
        split="Its predictor learned from the joints of 100 clips, seen by random cameras, and "
        "from generated waving, clapping and boxing. It is scored on the joints of 24 other clips. "
        "Only through `factorized-people` has it seen the videos.",
        failures=(
            "A motion that has not begun, or that changes: a person at rest stays at rest. After "
            "about a second, gestures fade and walkers go straight on.",
            "A camera that pans. The background and all other people stand still, and a "
            "shadow stays in its place.",
            "A walker's foot or hand may come loose, and a person who bends may rise a little.",
            "All that `factorized-people` cannot draw, such as a turn or a robe.",
        ),
    ),
    "factorized-people": BundledEntry(
        recording="mocap",
        purpose="It finds a person in a photograph or a clip, whole or from the waist up, and "
        "separates their pose, appearance, mask and background. `swap`, `edit` and `animate` then "
        "draw that person in other poses, at the picture's size. Its points are the ankles, knees, "
        "hips, wrists, elbows and shoulders, the neck, and the top and the middle of the head. "
        "Those that lie outside the picture are left out.\n\n"
        "**The design is ours, and it is supervised.** The factorized paper learns without labels "
        "and paints its pictures. This model has learned joints and body parts from the exact "
        "labels of generated figures, and it moves the picture's own pixels. It has never seen BBC "
        "Pose, and is not the paper's model `factorized-bbc`.\n\n"
        "**It is not for** showing anyone in a pose without their consent, for identifying or "
        "watching individuals, or for medical measurements. How fair it is to people of different "
        "skin tones was not measured.",
        split="Its joints start from those of `named-person-v2`, whose detector it has unchanged; "
        "only through that model has it seen the videos. Joints and body parts were then learned "
        "from 7,000 generated crops. The table under Results scores how it draws other figures "
        "from one frame in the pose of another.",
        failures=(
            "Turns: it cannot show a side of the person that the picture lacks, and warns. A face "
            "keeps its expression, and a hand its shape.",
            "What an arm or the person hides is only guessed from what lies around it. A face "
            "behind a hand is lost, and a shadow stays in its place.",
            "Robes, and held things that are thin or have the background's colours. Children, "
            "and people in wheelchairs or without a limb: no generated figure is like them.",
            "People who embrace or hide each other. It draws only the main person, and the "
            "others count as background.",
        ),
    ),
    "named-person-v2": BundledEntry(
        recording="mocap",
        purpose="It finds one or several people in photographs and videos, whether they stand, sit "
        "or lie, or are seen from the waist up. Its points are the ankles, knees, hips, wrists, "
        "elbows and shoulders, the neck and the top of the head. It needs no labels of yours. In a "
        "video, optical flow carries the points between keyframes; `--flow-interval 1` turns that "
        "off. `keypoint-zoo distill named-person-v2 clip.mp4` makes a fast model for a recording, "
        "and `keypoint-zoo fit --init named-person-v2` adapts it to your own labels.\n\n"
        "**It is not for** identifying or watching individuals, for medical measurements, or for "
        "anything on which a person's safety depends, such as detecting falls.\n\n"
        '**It is tested on real people**: the manual\'s page of results "People and rodents" '
        "has its scores. "
        "How fair it is to real people of different skin tones was not measured. On generated "
        "figures, its first stage finds 86.7 % of the joints with light skin, 86.1 % with medium "
        "and 82.9 % with dark skin, and 76.9 % in padded clothes. DINOv2 and ResNet-18 bring the "
        "biases of their own training images.",
        split="Its first stage, the recipe `named_person`, learned its joints from 6,000 generated "
        "crops, and its detector from 3,700 generated frames and some 200 model-labelled frames of "
        "the videos. The second stage went on with about 2,100 generated crops and 650 "
        "generated frames, in more than half of which the figures lie, sit or are cut off. It also "
        "learned from 78 model-labelled frames of Intel's video and of subjects 1 and 2 of "
        "GMDCSA24, as they are, turned on their side, and with figures added. Of subjects 3 and 4, "
        "only the detector of the first stage has seen some frames. The table under Results "
        "scores 100 further generated crops.",
        failures=(
            "People who lie under a blanket, behind furniture, or with their head or feet towards "
            "the camera. The joints of anyone who is lying are less exact than those of others.",
            "Skirts, robes and other wide clothes, children, and people in wheelchairs or without "
            "a limb: no generated figure is like them.",
            "A sharp shadow on the ground, which it may take for a person who is lying. Give the "
            "number of people with `--individuals`.",
            "Joints outside the picture, which get an arbitrary place and a score near 0. Leave "
            "them out with `--min-score 0.1`.",
            "Crowds, and people who embrace or hide each other, are upside down or are seen from "
            "above.",
            "Left and right, if a person is seen from the side or is only some pixels wide.",
            "People of very different sizes in one recording. It chooses one size, and finds those "
            "of half to twice that size.",
        ),
        train=partial(train_ensemble, person_data.write_person_data, None),
    ),
    "named-rodent-v2": BundledEntry(
        recording="rodents_v2",
        purpose="It finds mice and rats from above, alone or together, also on bedding and with an "
        "implant and its cable. Its points are the snout, ears, neck, trunk, tail base and four "
        "points of the tail. It needs no labels of yours. `keypoint-zoo distill named-rodent-v2 "
        "clip.mp4` adapts it to a recording, and `keypoint-zoo fit --init named-rodent-v2` to your "
        "own labels.",
        split="Its first stage, the recipe `named_rodent`, learned from 40,000 generated crops and "
        "7,000 crops of the mice in both videos, with no label of a person and no pretrained "
        "network. The second stage went on with 30,000 generated crops, most of "
        "them with apparatus, and 12,000 crops of the real mice. Most of these were cut out, "
        "recoloured and put on generated floors. Another 3,500 crops and 1,200 frames show no "
        "animal. XMWell's snouts and tail bases are that lab's labels, and the ears in the Talmo "
        "Lab's video are from the poses that come with it. All other points of real mice are "
        "model-labelled. The table under Results scores 500 further generated crops with "
        "apparatus.",
        failures=(
            "Real rats, white or patterned coats and shelters: it knows them only generated or "
            "recoloured, and was scored on none.",
            "Animals that lie on each other, and a snout under an implant.",
            "Clutter and reflections, which it may take for further animals. Give the number of "
            "animals with `--individuals`.",
            "Views from the side or from below, pups, and animals in a huddle.",
            "Ears and the tip of a faint tail, which are less exact than snout and tail base.",
        ),
        train=partial(train_ensemble, rodent_data.write_rodent_data, rodent_scores.describe),
    ),
}

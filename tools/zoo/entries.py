"""The bundled entries of real recordings: how each is trained, and what its card says.

Each also has a row in zoo/index.json, with its package and the licence of its weights.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import person_data
import person_scores
import rodent_data
import rodent_scores
from named_training import NOTES_FILE, fit_entry
from people_home import train_people_home

from registry.training.runner import train_and_evaluate
from zoo.catalog.index import find_entry
from zoo.training.recipe_training import train_recipe


def train_config(name: str) -> Path:
    """Train and evaluate the config of an entry, or resume it; return the folder of the run."""
    config = find_entry(name).config
    assert config is not None
    return train_and_evaluate(config, Path("runs", config.stem), resume="auto").work_dir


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


OTHER_RIG = (
    "Another rig, view, animal or light: it knows one recording. Train its config on your own."
)
MOUSE_SPLIT = (
    "It learned from crops of the first 5,000 frames, without labels. For the score, a linear map "
    "from its landmarks to four points is fitted on 38 model-labelled frames among these, and "
    "tested on 42 of the second half of the same video."
)
PEOPLE_HOME_SPLIT = (
    "It learned without labels, from 37 short clips of people indoors and 100 clips of generated "
    "figures. `named-person` only chose where to cut the real clips. It is scored on other people: "
    "the test clips of JHMDB, which are model-labelled by MediaPipe."
)
PEOPLE_HOME_FAILURES = (
    "Whole frames: it needs a square around one upright person, about 1.35 times their height.",
    "Precise work: it sees 64 pixels. It is an example of a paper's method, and `named-person` "
    "is far more accurate.",
    "Sitting, lying, sport and people who are partly hidden.",
)

ENTRIES = {
    # Trained from a config, without labels.
    "factorized-upper-body": BundledEntry(
        recording="figures",
        purpose="It finds 32 landmarks, a mask and the background of one person who faces the "
        "camera and is seen from the waist up, as a signer is. The landmarks have no names; a "
        "linear map from them to a few labelled joints gives these.\n\n"
        "**It has never seen BBC Pose**, or any other real person, and is not the paper's model "
        "`factorized-bbc`. `keypoint-zoo info` and the manual give its score on real signers. How "
        "fair it is to people of different skin tones was not measured.",
        split="It learned from 1,200 pairs of frames, without labels. For the score, a linear map "
        "from its landmarks to seven joints is fitted on 300 other figures, and tested on 100.",
        failures=(
            "Whole bodies, several people, and views from the side or from behind. Give it a "
            "square that reaches from above the head to the waist.",
            "Crossed hands, whose landmarks can change sides, and fingers, which its figures lack.",
            "Pictures: it draws a blurred figure, and fills the background with plain colours.",
        ),
    ),
    "keypointgan-upper-body": BundledEntry(
        recording="gestures",
        purpose="It finds the seven joints of BBC Pose on one person who faces the camera and is "
        "seen from the waist up: the head, at the nose, and the wrists, elbows and shoulders. It "
        "looks at the square in the middle of a picture, and warns if that shows nobody.\n\n"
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
            "All that `factorized-people` cannot draw, such as a turn, a skirt or a held object.",
        ),
    ),
    "factorized-treadmill": BundledEntry(
        recording="treadmill",
        purpose="It follows the paws and the tail of a walking mouse, seen from the side and, in a "
        "mirror, from below. Give it whole frames of this rig.",
        split="It learned from the first 700 frames of the video, without labels. For the score, a "
        "linear map from its landmarks to the eight paw points is fitted on 45 of the separate "
        "labelled frames, and tested on the other 15.",
        failures=(
            OTHER_RIG,
            "The side view: its landmarks there do not keep to one leg, and one stays on the "
            "wheel. Those of the view from below follow the four paws and the base of the tail, "
            "but that of a forepaw can jump to a hind paw nearby.",
            "Precise work: it sees 64 pixels. `named-treadmill`, which learned from labels, is "
            "several times as accurate.",
        ),
    ),
    "forecast-treadmill": BundledEntry(
        recording="treadmill",
        purpose="From 10 frames of a walking mouse it predicts where the landmarks of "
        "`factorized-treadmill` go next, and renders the frames. The picture plots their x over "
        "time: detected in grey, forecast in colour.",
        split="It learned from the first 700 frames of the video, without labels. It is scored on "
        "19 frames after the first 10, in ten clips cut from the rest of the same video.",
        failures=(
            OTHER_RIG,
            "Another frame rate or pace: it counts in frames of this video.",
            "Stops, starts and obstacles: it predicts one future, and expects the gait to go on.",
            "Pictures: its frames have 64 pixels and are blurred. In PSNR and SSIM they are no "
            "better than those rendered at constant velocity; only its landmarks beat every "
            "baseline.",
        ),
    ),
    "fomm-treadmill-flow": BundledEntry(
        recording="treadmill",
        purpose="It moves one frame of a mouse on a treadmill as the mouse of another clip moves: "
        "`keypoint-zoo animate`. It was trained with the optical flow loss, on estimated flow, "
        "from the landmarks of `factorized-treadmill`.",
        split="It learned from the first 700 frames of the video, without labels. The rest of the "
        "same video is cut into ten clips of 29 frames, each reconstructed from its first frame. "
        "It is the second of two designs, and the first was rejected on pictures of these clips.",
        failures=(
            OTHER_RIG,
            "Large changes of pose: paws that move far fade instead of moving, and L1 and PSNR "
            "reward that. It learned from frames at most 16 apart.",
            "Detail: its frames have 64 pixels, and legs blur in the side view.",
        ),
    ),
    "fomm-treadmill-warp": BundledEntry(
        recording="treadmill",
        purpose="It moves one frame of a mouse on a treadmill as the mouse of another clip moves, "
        "at the frame's own size: `keypoint-zoo animate`, `swap` and `edit`.",
        split="It learned from the first 700 frames of the video, without labels. The rest of the "
        "same video is cut into ten clips of 29 frames, each reconstructed from its first frame.",
        failures=(
            OTHER_RIG,
            "Large changes of pose: paws that move far are smeared or fade, and L1 rewards that.",
            "What the source does not show, such as an obstacle that enters, is at best a blur.",
        ),
    ),
    "keypointgan-worm": BundledEntry(
        recording="worm",
        purpose="It finds seven evenly spaced points on the centre line of a dark nematode, in the "
        "middle of a plain grey square that is about one and a half times as wide as the worm is "
        "long. It never saw an image together with its pose.",
        split="Its unpaired poses are those of frames 0 to 349, rotated and mirrored; its images "
        "are frames 350 to 699. It is scored on the frames from 700 on that have a centre line, of "
        "the same worm; prior, labels and baselines all start at the upper left end. The score is "
        "agreement with a tracker, not accuracy.",
        failures=(
            "Head and tail: `p0` is the end nearer to the upper left corner of the image, so the "
            "order reverses as the worm turns.",
            "Worms whose ends are about equally far from that corner: the points may leave the "
            "body and bunch up.",
            "Coils that touch themselves, which are neither in its prior nor in its test.",
            "Other worms, backgrounds or magnifications: it knows one recording.",
        ),
    ),
    "distilled-bees": BundledEntry(
        recording="bees",
        purpose="It finds sixteen landmarks on a crop around one honey bee, seen from above and "
        "heading anywhere. They were discovered on DINOv2 features, and distilled into a small "
        "network that needs no backbone.",
        split="Teacher and student learned from 217 crops of four days, without their points, "
        "though these chose and centred the crops. For the score, a linear map from the landmarks "
        "to the five labelled points is fitted on those crops, and tested on 60 of a fifth day.",
        failures=(
            "Whole frames: it needs crops about one and a half times as wide as the bee is long.",
            "Crowds: three or four landmarks move to a neighbour if there is one.",
            "Bees that head down: some landmarks keep to a side of the image instead of the body.",
            "Antennae and legs, which are finer than the teacher's features.",
            "Another hive, ground or camera: all five days show the same blue ramp.",
        ),
    ),
    "factorized-mouse": BundledEntry(
        recording="mouse_arena",
        purpose="It follows a dark mouse on a light floor, seen from above, with twelve landmarks, "
        "a mask and the background. Give it a video with `--crop`.",
        split=MOUSE_SPLIT,
        failures=(
            OTHER_RIG,
            "Body parts: seven landmarks lie together in the middle of the body, and five on its "
            "outline keep to their side of the image as the mouse turns. They give its position "
            "and shape, and none is on the tail. `named-mouse` is far more accurate.",
            "A short clip in which the mouse stays in one place: the crop is then too wide, and "
            "landmarks leave the body.",
        ),
    ),
    "distilled-mouse": BundledEntry(
        recording="mouse_arena",
        purpose="It finds eight landmarks on a dark mouse on a light floor, seen from above; give "
        "it a video with `--crop`. They were discovered on DINOv2 features, and distilled into a "
        "small network that needs no backbone.",
        split=MOUSE_SPLIT,
        failures=(
            OTHER_RIG,
            "Body parts: one landmark keeps to the tail, but the others to their side of the image "
            "as the mouse turns. `named-mouse` is far more accurate.",
            "A mouse at the dark wall: landmarks move onto its shadow.",
            "A short clip in which the mouse stays in one place, since the crop is then too wide.",
        ),
    ),
    "distilled-mouse-equivariant": BundledEntry(
        recording="mouse_arena",
        purpose="It finds six landmarks that turn with a dark mouse on a light floor, seen from "
        "above; give it a video with `--crop`. They were discovered on DINOv2 features, had to "
        "follow any rotation of the image, and were distilled into a small network.",
        split=MOUSE_SPLIT,
        failures=(
            OTHER_RIG,
            "Left and right: its landmarks lie along the head, the trunk and the tail, and several "
            "lie close together.",
            "A short clip in which the mouse stays in one place, since the crop is then too wide.",
        ),
    ),
    "keypointgan-people-home": BundledEntry(
        recording="people_home",
        purpose="It finds 15 named joints of a person with KeypointGAN's method, and never saw an "
        "image together with its pose. It downloads DINOv2-small (88 MB) once.",
        split=f"{PEOPLE_HOME_SPLIT} Its unpaired poses are projected motion capture.",
        failures=(
            "Unusual poses: its joints are only a tenth nearer to the truth than the mean pose.",
            *PEOPLE_HOME_FAILURES,
            "Left and right: it takes everyone to face the camera.",
        ),
        train=partial(train_people_home, "keypointgan_jhmdb"),
    ),
    "factorized-people-home": BundledEntry(
        recording="people_home",
        purpose="It finds 16 unnamed landmarks on a person, with a mask and the background, by the "
        "factorized model's method. It downloads DINOv2-small (88 MB) once.",
        split=f"{PEOPLE_HOME_SPLIT} For that score, a linear map from its landmarks to 12 joints "
        "is fitted on JHMDB's training clips. The map is not part of the weights.",
        failures=(
            *PEOPLE_HOME_FAILURES,
            "Body parts: about a third of its landmarks lie beside the person.",
            "Pictures: its masks are faint, and its backgrounds still show the person.",
        ),
        train=partial(train_people_home, "factorized_jhmdb"),
    ),
    # For other labs' recordings.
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
            "What an arm or the person hides gets the colours around it, and no pattern. A face "
            "behind a hand is lost, and a shadow stays in its place.",
            "Skirts, robes, and things that a person holds, which tear or stay behind. Children, "
            "and people in wheelchairs or without a limb: no generated figure is like them.",
            "People who embrace or hide each other. It draws only the main person, and the "
            "others count as background.",
        ),
    ),
    "named-person": BundledEntry(
        recording="mocap",
        purpose="It finds one or several people in photographs and videos, with their ankles, "
        "knees, hips, wrists, elbows and shoulders, the neck and the top of the head. It needs no "
        "labels of yours. `keypoint-zoo distill named-person clip.mp4` makes a fast model for a "
        "recording, and `keypoint-zoo fit --init named-person` adapts it to your own labels.\n\n"
        "**It is not for** identifying or watching individuals, for medical measurements, or for "
        "anything on which a person's safety depends, such as detecting falls.",
        split="Its joints were learned from 6,000 generated crops, and from no photograph. Its "
        "detector learned from 3,700 generated frames, and from some 200 model-labelled frames of "
        "the videos. The table under Results scores 200 further generated crops.",
        failures=(
            "Skirts, robes and other wide clothes, children, and people in wheelchairs or without "
            "a limb: no generated figure is like them. It reports all 14 joints for everyone.",
            "Crowds, and people who embrace or hide each other.",
            "People who are lying, even uncovered and in full view. `named-person-v2` finds them.",
            "People who are upside down or are seen from above.",
            "Left and right, if a person is seen from the side or is only some pixels wide.",
            "People of very different sizes in one recording. It chooses one size, and finds those "
            "of half to twice that size.",
        ),
        train=partial(train_ensemble, person_data.write_person_data, person_scores.describe),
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
        "How fair it is to people of different skin tones was not measured. The card of "
        "`named-person`, from which it starts, scores that on generated figures.",
        split="It starts from `named-person`, and went on with about 2,100 generated crops and 650 "
        "generated frames, in more than half of which the figures lie, sit or are cut off. It also "
        "learned from 78 model-labelled frames of Intel's video and of subjects 1 and 2 of "
        "GMDCSA24, as they are, turned on their side, and with figures added. Of subjects 3 and 4, "
        "only the detector of `named-person` has seen some frames. The table under Results scores "
        "100 further generated crops.",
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
        train=partial(train_ensemble, person_data.write_person_v2_data, None),
    ),
    "named-rodent": BundledEntry(
        recording="rodents",
        purpose="It finds mice and rats from above, alone or together, with the snout, ears, neck, "
        "trunk, tail base and four points of the tail. It needs no labels of yours. "
        "`keypoint-zoo distill named-rodent clip.mp4` adapts it to a recording, and `keypoint-zoo "
        "fit --init named-rodent` to your own labels.",
        split="A first model learned from 30,000 generated crops, and labelled the mice of both "
        "videos. The second went on with 10,000 more, and with 7,000 crops of these mice, most "
        "of them cut out, recoloured and put on generated floors. Another 3,000 crops show no "
        "animal. No label of a person and no pretrained network was used. "
        "The table under Results scores 500 further generated crops.",
        failures=(
            "Real rats and white or patterned coats: it knows them only generated or recoloured, "
            "and was scored on none.",
            "Clutter, heaps of bedding and reflections, which it may take for further animals. "
            "Give the number of animals with `--individuals`.",
            "Views from the side or from below, pups, and animals in a huddle.",
            "Ears and the tip of a faint tail, which are less exact than snout and tail base. On a "
            "black mouse, the ears' points may lie in front of the ears.",
        ),
        train=partial(train_ensemble, rodent_data.write_rodent_data, rodent_scores.describe),
    ),
    "named-rodent-v2": BundledEntry(
        recording="rodents_v2",
        purpose="It finds mice and rats from above, alone or together, also on bedding and with an "
        "implant and its cable. Its points are the snout, ears, neck, trunk, tail base and four "
        "points of the tail. It needs no labels of yours. `keypoint-zoo distill named-rodent-v2 "
        "clip.mp4` adapts it to a recording, and `keypoint-zoo fit --init named-rodent-v2` to your "
        "own labels.",
        split="It starts from `named-rodent`, and went on with 30,000 generated crops, most of "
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
        train=partial(train_ensemble, rodent_data.write_rodent_v2_data, rodent_scores.describe),
    ),
    # Made by `keypoint-zoo fit`.
    "named-bees": BundledEntry(
        recording="named_hive",
        purpose="It finds every honey bee on the ramp of a hive, seen from above, with its tail, "
        "head, thorax and antennae. It is also a start for your own labels: `keypoint-zoo fit "
        "--init named-bees`.",
        split="It learned from 1,002 bees in 77 frames of four days, at 640 x 360 pixels, and is "
        "scored on 264 bees in 24 frames of a fifth day. That day has no labels for the bees at "
        "the edge, which count against its precision.",
        failures=(
            "Antennae: they are a pixel or two wide, and left and right are not always consistent "
            "in the labels.",
            "Bees that climb over each other, or walk upside down.",
            "Identities: its data are single frames, so tracking was not scored.",
            "Another hive, ground or camera: all five days show the same blue ramp.",
        ),
        train=partial(fit_entry, "named_hive", {"rotation": 180}),
    ),
    "named-mouse": BundledEntry(
        recording="named_mouse",
        purpose="It finds a dark mouse on a light floor, seen from above, with its snout, ears and "
        "tail base. It is also a start for your own labels: `keypoint-zoo fit --init named-mouse`.",
        split="It learned from 59 model-labelled frames among the first 7,500, and is scored on 21 "
        "later ones of the same video. No person has checked these labels.",
        failures=(
            "Ears: the mouse is 40 pixels long, so their labels were mostly inferred from the "
            "outline of the head.",
            "Rearing, grooming and a mouse against a dark wall, which are rare in its labels and "
            "in its test.",
            "Another lab's mouse: in the 58 labelled frames of DeepLabCut's open field example, "
            "where the mouse is almost three times as large, 48 poses are within half a body "
            "length, at 12 pixels on average. In others, head and tail are confused.",
            "White mice, dark floors, bedding and tethers. A second mouse needs `--individuals 2`.",
        ),
        train=partial(fit_entry, "named_mouse", {"rotation": 180}),
    ),
    "named-people": BundledEntry(
        recording="named_people",
        purpose="It finds a person who stands or walks in a room, seen from behind, with the head, "
        "shoulders, elbows, wrists, hips, knees and ankles. It is a small example and a start for "
        "your own labels (`keypoint-zoo fit --init named-people`), not a general pose estimator.",
        split="It learned from 32 model-labelled frames among the first 900, and is scored on 18 "
        "later ones of the same video, which show other visitors. No person has checked these "
        "labels.",
        failures=(
            "People seen from the front or the side: left and right will be wrong.",
            "Wrists, which are often hidden in its labels. It puts a hidden one near the elbow.",
            "Sitting, lying and sport, other rooms, and several people at once.",
        ),
        train=partial(fit_entry, "named_people", {"rotation": 15}),
    ),
    "named-worm": BundledEntry(
        recording="named_worm",
        purpose="It finds seven evenly spaced points on the centre line of a dark nematode, from "
        "one end to the other, in the middle of a plain grey square that is about one and a half "
        "times as wide as the worm is long. It has no detector, since the worm fills these frames: "
        "give larger ones with `--crop`.",
        split="It learned from the centre lines of every third frame before 700, and is scored on "
        "the later ones, of the same worm. The score is agreement with a tracker, not accuracy.",
        failures=(
            "Coils that touch themselves, for which the tracker gave no line.",
            "Other worms, backgrounds or magnifications: it knows one recording, and may exchange "
            "head and tail in another.",
        ),
        train=partial(fit_entry, "named_worm", {"rotation": 180}),
    ),
}

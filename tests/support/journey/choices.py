"""The choices that make up a journey. A new one is a line in one of these tables."""

from dataclasses import dataclass, fields
from functools import partial

from hypothesis import strategies as st

from tests.support.journey import recordings
from tests.support.journey.methods import METHODS, SWAPS

SHAPES = {"square": 32, "tall": (48, 32), "wide": (32, 48)}  # image_size
REGION = (12, 6, 48, 36)  # left, top, width, height
FRAMINGS = {  # arguments of datasets/frames
    "stretch": {},
    "pad": {"fit": "pad"},
    "crop": {"fit": "crop"},
    "region": {"crop": REGION},
    "padded region": {"crop": REGION, "fit": "pad"},
}
LAYOUTS = {
    "folder": recordings.as_folder,
    "clips": recordings.as_clips,
    "video": recordings.as_video,
    "prepared": partial(recordings.as_prepared_set, layout=recordings.as_folder),
    "prepared video": partial(recordings.as_prepared_set, layout=recordings.as_video),
    "prepared by a finder": recordings.as_set_with_masks,
}

# field of Journey -> its values; one that is repeated is drawn more often
CHOICES = {
    "method": list(METHODS),
    "num_landmarks": [3, 5, 12],
    "swap": [None, None, *SWAPS],
    "swaps_in_child": [False, True],
    "shape": list(SHAPES),
    "framing": list(FRAMINGS),
    "transparent": [None, None, "black", "scene"],
    "layout": [*LAYOUTS, "folder", "clips", "video"],
    "has_test_set": [False, True],
    "frames_test_set": [False, True],
    "measures_images": [True, False],
    "exports_renderer": [False, False, True],
}


@dataclass(frozen=True, repr=False)
class Journey:
    """What a user has and asks for. The defaults are the plainest choices."""

    method: str
    num_landmarks: int = 3
    swap: str | None = None
    swaps_in_child: bool = False  # and not by an option
    shape: str = "square"
    framing: str = "stretch"
    transparent: str | None = None  # what the files store under their transparent pixels
    layout: str = "folder"
    has_test_set: bool = False
    frames_test_set: bool = False  # the framing is also set for the test set, even an absent one
    measures_images: bool = True
    exports_renderer: bool = False  # if the method has one

    def __repr__(self):
        """Return the call that repeats this journey."""
        values = {field: getattr(self, field.name) for field in fields(self)[1:]}
        chosen = [f"{f.name}={value!r}" for f, value in values.items() if value != f.default]
        return f"Journey({', '.join([repr(self.method), *chosen])})"

    @property
    def is_prepared(self):
        return self.layout.startswith("prepared")

    @property
    def may_be_refused(self):
        """Whether it has a part that does not fit, or crops a prepared set."""
        crops_prepared_set = self.is_prepared and "crop" in FRAMINGS[self.framing]
        return crops_prepared_set or self.swap in METHODS[self.method].misfits


def draw_journey(random):
    return Journey(**{name: random.choice(values) for name, values in CHOICES.items()})


# With a strategy for each field, Hypothesis would spend most of the few draws on near copies.
JOURNEYS = st.randoms(use_true_random=True).map(draw_journey)

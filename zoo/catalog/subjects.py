"""What the entries are models of, in the words that users search for."""

import re
from itertools import pairwise
from string import digits

from zoo.catalog.abilities import MAINLY_ANIMATORS
from zoo.catalog.entry import Entry

# subject -> the other words for it, in a search or in the name of an entry
SYNONYMS = {
    "faces": ("face", "portrait", "portraits"),
    "people": ("person", "persons", "human", "humans", "body", "bodies", "gestures"),
    "animals": ("animal",),
    "rodents": ("rodent", "mouse", "mice", "rat", "rats"),
    "insects": ("insect", "bee", "bees"),
    "worms": ("worm",),
    "birds": ("bird",),
    "cats": ("cat",),
    "robots": ("robot",),
    "puppets": ("puppet",),
}
ANIMALS = frozenset({"rodents", "insects", "worms", "birds", "cats"})
# subject -> the datasets that show it, but have none of its words in their names
DATASETS = {
    "faces": (
        *("300w", "celeba", "fairface", "grid", "mtfl", "multi-pie", "uva-nemo"),
        *("voxceleb1", "voxceleb2"),
    ),
    "people": (
        *("bbc-pose", "deepfashion", "fashion", "figures", "human36m", "jhmdb", "kth", "lsp"),
        *("mpi-inf-3dhp", "penn-action", "taichi", "taichi-hd"),
    ),
    "animals": ("mgif",),
    "rodents": ("calms21",),
    "birds": ("cub",),
    "robots": ("bair",),
}
# a paper's dataset -> the bundled models of such pictures, none of which has seen that data
STAND_INS = {
    "bbc-pose": ("factorized-people", "keypointgan-upper-body"),
    "kth": ("forecast-people",),
    "300w": ("keypointgan-faces",),
    "cat-head": ("keypointgan-cats",),
    "celeba": ("factorized-faces",),
    "voxceleb1": ("fomm-faces-flow",),
}
# task -> the papers' words for it
TASK_WORDS = {
    "forecasting": ("forecast", "forecasts", "prediction"),
    "motion-transfer": ("animate", "animation", "transfer"),
}
SUBJECT_OF_WORD = {word: name for name, words in SYNONYMS.items() for word in (name, *words)}


def parse_subject(word: str) -> str:
    """Return the subject that a word in lower case means; raise ValueError if it means none."""
    if word not in SUBJECT_OF_WORD:
        raise ValueError(
            f"no entry has the subject '{word}'. Give one of {', '.join(SYNONYMS)}. For any other "
            "subject, train discovery_student on a clip of it."
        )
    return SUBJECT_OF_WORD[word]


def find_words(entry: Entry) -> set[str]:
    """Return the words that find an entry: of its name, data, task, method and first author."""
    replaced = [dataset for dataset, names in STAND_INS.items() if entry.name in names]
    task = choose_task(entry)
    texts = [entry.name, entry.dataset, *replaced, task, entry.method]
    texts += [entry.paper.partition(" ")[0], *TASK_WORDS.get(task, ())]
    whole = {text.lower() for text in texts}
    parts = [re.findall(r"[^\W_]+", text) for text in whole]
    pairs = {"-".join(pair) for words in parts for pair in pairwise(words)}  # such as upper-body
    words = {word for each in parts for word in each}
    return whole | pairs | words | {word.rstrip(digits) or word for word in words}  # voxceleb1


def choose_task(entry: Entry) -> str:
    """Return what users want of an entry, which is usually the task of its pipeline."""
    return "motion-transfer" if entry.name in MAINLY_ANIMATORS else entry.task


def find_subjects(entry: Entry) -> set[str]:
    """Return the subjects of an entry, by its dataset and its name."""
    words = f"{entry.name}-{entry.dataset}".lower().replace("_", "-").split("-")
    subjects = {SUBJECT_OF_WORD[word] for word in words if word in SUBJECT_OF_WORD}
    subjects |= {subject for subject, datasets in DATASETS.items() if entry.dataset in datasets}
    return subjects | {"animals"} if subjects & ANIMALS else subjects

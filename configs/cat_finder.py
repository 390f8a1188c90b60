"""The finder of keypointgan-cats: face_finder.py, trained on the boxes of cats' heads.

Expects data/oxford_cats/scenes, collages of cats with their boxes, which this command writes first:
python tools/zoo/make_entry.py keypointgan-cats RECORDINGS
Hardware: one CPU core for about ten minutes.
"""

_base_ = "face_finder.py"

scenes = "data/oxford_cats/scenes/instances.json"

model = dict(detector=dict(noun="cat"))
data = dict(train=dict(annotations=scenes))

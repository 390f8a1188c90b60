"""Six landmarks that turn with a dark mouse, discovered on DINOv2 features and distilled.

No paper. This is distilled_frames.py with discovery_mouse_equivariant.py as its teacher, which is
trained first if missing. Both learn from crops of the first half of Tracktor's example video,
without labels. A regressor from landmarks to four model-labelled points is fitted there and scored
on the second. Expects data/mouse_arena. This command prepares it, trains, and publishes the entry:
python tools/zoo/make_entry.py distilled-mouse-equivariant RECORDINGS
"""

_base_ = "distilled_mouse.py"

num_landmarks = 6

model = dict(
    encoder=dict(num_landmarks=num_landmarks),
    teacher=dict(
        encoder=dict(num_landmarks=num_landmarks), decoder=dict(num_landmarks=num_landmarks)
    ),
)
data = dict(train_size=400)
train = dict(
    init=dict(teacher="discovery_mouse_equivariant:pipeline"),
    iterations=1200,
    lr_factors=((0, 0.02), (50, 1.0), (360, 1.0), (1200, 0.01)),
)

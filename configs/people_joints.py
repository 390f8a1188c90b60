"""The first stage of factorized-people: named-person-v2 goes on to learn gestures and fingers.

It also learns where a joint lies that is just outside the picture.
Expects data/mocap/poses.npz, as factorized_people.py does.
"""

_base_ = "factorized_people.py"

num_landmarks = 14
keypoint_names = ()  # those of the data, without the middle of the head

model = dict(
    _delete_=True,
    type="pipelines/detector",
    encoder=dict(
        type="encoders/fusion",
        backbone=dict(type="encoders/pretrained", layers=(5, 8, 11)),
        num_landmarks=14,
        attention_layers=2,
    ),
    bottleneck=dict(type="bottlenecks/peak", radius=0.1),
)
losses = dict(
    _delete_=True,
    annotated=dict(type="losses/annotated", deviation=0.025),
    hidden=dict(type="losses/hidden"),
)
data = dict(test=None)
train = dict(
    init=dict(_delete_=True, encoder="named-person-v2:feature_encoder"),
    iterations=2500,
    lr=0.0015,
    lr_factors=((0, 0.02), (50, 1.0), (800, 1.0), (2500, 0.01)),
)
evaluate = dict(_delete_=True)

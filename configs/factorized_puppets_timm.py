"""The factorized model on generated puppets with a backbone of timm as its pose encoder.

Paper: Dundar, Shih et al., Unsupervised Disentanglement of Pose, Appearance and Background from
Images and Videos, ECCV 2020; the paper has no such row. Everything except the backbone is that of
factorized_puppets.py; it starts from random weights, since nothing is downloaded. Fourteen minutes
on a CPU. With frozen pretrained weights: --cfg-options model.encoder.encoder.name=resnet18
model.encoder.encoder.weights=timm model.encoder.encoder.frozen=true
weights also takes a .safetensors or .pth file in timm's format. A transformer needs image_size.
"""

_base_ = "factorized_puppets.py"

model = dict(
    encoder=dict(
        encoder=dict(type="encoders/timm_features", name="mobilenetv3_small_050", weights="random")
    )
)

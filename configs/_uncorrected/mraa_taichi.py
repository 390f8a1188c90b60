"""mraa_taichi of 0.7.0, by which its packages are checked and scored. Do not train it."""

_base_ = "mraa_vox.py"

data = dict(train=dict(root="data/taichi"), test=dict(root="data/taichi"))
train = dict(batch_size=30)

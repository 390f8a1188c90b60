"""Monkey-Net on the smiles of UvA-NEMO.

Paper: Siarohin et al., Animating Arbitrary Objects via Deep Motion Transfer, CVPR 2019.
It reports an L1 of 0.017, AKD 0.37 and AED 0.072 for reconstruction from the first frame (recalled,
not checked).
Data: data/nemo, as in fomm_nemo.py. 750 epochs of 1 110 clips (that number is from memory, not from
our sources).
Conventions of the published code: corner-aligned coordinates and sampling (torch 0.4.1), both
images through the detector at once, and landmarks that also learn through the critic.
Hardware: one GPU; the authors' README says six hours.
Text differs: as listed in monkeynet_taichi.py.
"""

_base_ = "monkeynet_bair.py"

del _base_.losses.deformed
model = dict(motion=dict(normaliser=100.0), rasterizer=dict(normaliser=100.0))
data = dict(train=dict(root="data/nemo"), test=dict(root="data/nemo"))
train = dict(iterations=26_000, lr_factors=((17_300, 1.0), (17_300, 0.1)))

"""Store runs of users' classes: ``python freeze_own_classes.py CHECKOUT VERSION``.

CHECKOUT is a folder with that release's source, which trains the configs of ``classes_of_0_6.py``.
``releases/VERSION/own_classes.zip`` gets each run after two steps, and in ``resumed.pth`` the
weights that the release gives it in one more.
"""

import os
import shutil
import sys
import tempfile
from pathlib import Path

import torch

RESUMED_ITERATIONS = 3
# version -> the runs that it cannot train
REFUSED = {"0.7.0": ("grouped",)}


def store_runs(version, out):
    import classes_of_0_6 as classes

    from registry.training.runner import train

    torch.manual_seed(0)
    torch.save(classes.make_network().state_dict(), classes.NETWORK_FILE)
    shutil.copy(classes.NETWORK_FILE, out)
    for name, cfg in classes.make_configs(classes.register_class).items():
        if name in REFUSED.get(version, ()):
            continue
        train(cfg, name)
        (out / name).mkdir()
        for file in ("config.json", "last.pth"):
            shutil.copy(Path(name, file), out / name)
        cfg["train"]["iterations"] = RESUMED_ITERATIONS
        module = train(cfg, name, resume="auto").module
        weights = torch.cat([parameter.detach().flatten() for parameter in module.parameters()])
        torch.save(weights, out / name / "resumed.pth")


def main(checkout, version):
    sys.path.insert(0, str(checkout))
    import registry

    assert Path(registry.__file__).parents[1] == checkout
    archive = Path(__file__).resolve().parent / "releases" / version / "own_classes"
    with tempfile.TemporaryDirectory() as temporary:
        os.chdir(temporary)
        Path("stored").mkdir()
        store_runs(version, Path("stored"))
        shutil.make_archive(str(archive), "zip", "stored")
        os.chdir(checkout)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), sys.argv[2])

"""Send a run's losses, scores and panels to mmengine's visualisation backends."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from copy import deepcopy
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from mmengine.config import Config
from mmengine.dist import get_rank
from mmengine.registry import VISBACKENDS, VISUALIZERS
from mmengine.visualization import MLflowVisBackend, TensorboardVisBackend, WandbVisBackend

from registry.config.runner_keys import as_list
from registry.errors import ConfigError, format_error
from registry.training.mmengine_classes import build_class, find_class

FOLDER = "vis_data"  # in the run's folder, as mmengine names it
# backend -> the package that it imports only when it first writes
PACKAGES = {
    "TensorboardVisBackend": "tensorboard",
    "WandbVisBackend": "wandb",
    "MLflowVisBackend": "mlflow",
    "ClearMLVisBackend": "clearml",
    "NeptuneVisBackend": "neptune",
    "DVCLiveVisBackend": "dvclive",
    "AimVisBackend": "aim",
}


class Dashboards:
    """The backends of a config's ``visualizer``; without one, TensorBoard if it is installed.

    Nothing is written before :meth:`open`, and only the first process writes.

    Args:
        node: the key ``visualizer`` of a config, or None.
        work_dir: folder of the run.

    Raises:
        ConfigError: a class or an argument is unknown, or a backend's package is not installed.
    """

    def __init__(self, node: Mapping[str, Any] | None, work_dir: Path) -> None:
        self._node = {"type": "Visualizer", "save_dir": str(work_dir), **(node or {})}
        self._backends: dict[str, Any] = {}
        self._opened: list[Any] = []
        find_class(VISUALIZERS, self._node, "visualizer")
        folder = Path(self._node["save_dir"], FOLDER).absolute()
        for index, backend in enumerate(as_list(self._node.get("vis_backends"))):
            path = f"visualizer.vis_backends[{index}]"
            name = backend.get("name", backend.get("type")) if isinstance(backend, Mapping) else ""
            if name in self._backends:
                raise ConfigError(f"{path}: {name} is there twice. Give each a 'name'.")
            self._backends[name] = _build_backend(backend, path, folder)
        if not node and find_spec("tensorboard"):
            self._backends["tensorboard"] = TensorboardVisBackend(str(work_dir / "tensorboard"))
        self._logs_config = bool(node)  # formatting it takes a second

    def build_visualizer(self, name: str) -> Any:
        """Return mmengine's ``Visualizer`` over the same backends, for hooks that draw or log."""
        cls = find_class(VISUALIZERS, self._node, "visualizer")
        arguments = {key: value for key, value in self._node.items() if key != "type"}
        name = arguments.pop("name", name)
        cls._instance_dict.pop(name, None)  # that of an earlier run in this process
        visualizer = cls.get_instance(name, **{**arguments, "vis_backends": None})
        visualizer._vis_backends = self._backends if get_rank() == 0 else {}
        return visualizer

    def start(self, cfg: Config) -> None:
        """Start the backends, and give them the config.

        Raises:
            ConfigError: a backend cannot start.
        """
        for name, backend in self._backends.items() if get_rank() == 0 else ():
            try:
                if self._logs_config:
                    backend.add_config(cfg)
                if isinstance(backend, WandbVisBackend):  # mmengine's drops the step
                    backend.experiment.define_metric("*", step_metric="iteration")
            except Exception as error:
                raise ConfigError(
                    f"visualizer: {name} cannot start: {format_error(error)}"
                ) from error
            self._opened.append(backend)

    def add_scalars(self, values: Mapping[str, float], iteration: int) -> None:
        """Log numbers by name."""
        for backend in self._opened:
            step = {"iteration": iteration} if isinstance(backend, WandbVisBackend) else {}
            backend.add_scalars({**values, **step}, iteration)

    def add_image(self, name: str, image: Any, iteration: int) -> None:
        """Log an image: uint8, (H, W, 3), RGB."""
        for backend in self._opened:
            if isinstance(backend, WandbVisBackend):
                backend.experiment.log({"iteration": iteration}, commit=False)
            # mmengine's backend for MLflow takes the name for that of a file, and drops the step
            is_file = isinstance(backend, MLflowVisBackend)
            backend.add_image(f"{name}/{iteration:07d}.png" if is_file else name, image, iteration)

    def close(self) -> None:
        """Flush and end all backends."""
        failing = sys.exc_info()[0] is not None
        while self._opened:
            try:
                self._opened.pop().close()
            except Exception:
                if not failing:  # otherwise the run's own error matters more
                    raise


def _build_backend(node: Any, path: str, folder: Path) -> Any:
    if isinstance(node, Mapping):
        node = {key: value for key, value in node.items() if key != "name"}
    cls = find_class(VISBACKENDS, node, path)
    if (package := PACKAGES.get(node["type"])) and not find_spec(package):
        raise ConfigError(f"{path}: {node['type']} needs a package. Run: pip install {package}")
    node = {"save_dir": str(folder), **deepcopy(node)}  # backends change their arguments
    if issubclass(cls, MLflowVisBackend) and not node.get("tracking_uri"):
        node |= _default_mlflow_store(Path(node["save_dir"]).absolute(), node)
    return build_class(VISBACKENDS, node, path)


def _default_mlflow_store(folder: Path, node: Mapping[str, Any]) -> dict[str, str]:
    """Return a database in the folder; current MLflow refuses mmengine's default, plain files."""
    if uri := os.environ.get("MLFLOW_TRACKING_URI"):
        return {"tracking_uri": uri}
    if os.environ.get("MLFLOW_ALLOW_FILE_STORE", "").lower() in ("1", "true"):
        return {}
    return {
        "tracking_uri": f"sqlite:///{(folder / 'mlflow.db').as_posix()}",
        # the experiment "Default" always exists, and keeps its images in the current folder
        "exp_name": node.get("exp_name") or "keypoint-zoo",
        "artifact_location": node.get("artifact_location") or (folder / "mlflow").as_uri(),
    }

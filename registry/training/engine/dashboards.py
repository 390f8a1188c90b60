"""Send a run's losses, scores and panels to mmengine's visualisation backends."""

import json
from collections.abc import Mapping
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from mmengine.config import Config
from mmengine.dist import get_rank
from mmengine.registry import VISUALIZERS
from mmengine.visualization import TensorboardVisBackend

from registry.config.runner_keys import as_list
from registry.errors import ConfigError, format_error, prefix_errors
from registry.io.atomic import write_json
from registry.training.engine.dashboard_backends import Dashboard, Status, build_dashboard
from registry.training.engine.mmengine_classes import find_class

FOLDER = "vis_data"  # in the run's folder, as mmengine names it
RUN_IDS_FILE = "dashboards.json"  # maps each backend to its run id, for resuming


class Dashboards:
    """The backends of a config's ``visualizer``; without one, TensorBoard if it is installed.

    Nothing is written before :meth:`start`, and only the first process writes.

    Args:
        node: the key ``visualizer`` of a config, or None.
        work_dir: folder of the run.

    Raises:
        ConfigError: a class or an argument is unknown, or a backend's package is not installed.
    """

    def __init__(self, node: Mapping[str, Any] | None, work_dir: Path) -> None:
        self._node = {"type": "Visualizer", "save_dir": str(work_dir), **(node or {})}
        self._dashboards: dict[str, Dashboard] = {}
        self._opened: list[Dashboard] = []
        self._run_ids_file = work_dir / RUN_IDS_FILE
        find_class(VISUALIZERS, self._node, "visualizer")
        folder = Path(self._node["save_dir"], FOLDER).absolute()
        for index, backend in enumerate(as_list(self._node.get("vis_backends"))):
            path = f"visualizer.vis_backends[{index}]"
            name = backend.get("name", backend.get("type")) if isinstance(backend, Mapping) else ""
            if name in self._dashboards:
                raise ConfigError(f"{path}: {name} is there twice. Give each a 'name'.")
            self._dashboards[name] = build_dashboard(backend, path, folder)
        if not node and find_spec("tensorboard"):
            backend = TensorboardVisBackend(str(work_dir / "tensorboard"))
            self._dashboards["tensorboard"] = Dashboard(backend)
        self._logs_config = bool(node)  # formatting the config takes a second

    def build_visualizer(self, name: str) -> Any:
        """Return mmengine's ``Visualizer`` over the same backends, for hooks that draw or log."""
        cls = find_class(VISUALIZERS, self._node, "visualizer")
        arguments = {key: value for key, value in self._node.items() if key != "type"}
        name = arguments.pop("name", name)
        cls._instance_dict.pop(name, None)  # left by an earlier run in this process
        visualizer = cls.get_instance(name, **{**arguments, "vis_backends": None})
        backends = {key: dashboard.backend for key, dashboard in self._dashboards.items()}
        visualizer._vis_backends = backends if get_rank() == 0 else {}
        return visualizer

    def start(self, cfg: Config, *, resuming: bool = False) -> None:
        """Start the backends, and give them the config; ``resuming`` continues their runs.

        Raises:
            ConfigError: a backend cannot start.
        """
        run_ids: dict[str, str] = {}
        if resuming:
            with suppress(OSError, ValueError, TypeError):  # the backends then start new runs
                run_ids = dict(json.loads(self._run_ids_file.read_bytes()))
        for name, dashboard in self._dashboards.items() if get_rank() == 0 else ():
            problem = f"visualizer: {name} cannot start"
            with prefix_errors(problem, Exception, describe=format_error):
                run_id = dashboard.start(cfg if self._logs_config else None, run_ids.get(name))
            self._opened.append(dashboard)
            if run_id is not None:
                run_ids[name] = run_id
                write_json(self._run_ids_file, run_ids)

    def add_scalars(self, values: Mapping[str, float], iteration: int) -> None:
        """Log numbers by name."""
        for dashboard in self._opened:
            dashboard.add_scalars(values, iteration)

    def add_image(self, name: str, image: Any, iteration: int) -> None:
        """Log an image: uint8, (H, W, 3), RGB."""
        for dashboard in self._opened:
            dashboard.add_image(name, image, iteration)

    def close(self, status: Status = "FINISHED") -> None:
        """Flush all backends, and end their runs with this status."""
        while self._opened:
            try:
                self._opened.pop().close(status)
            except Exception:
                if status == "FINISHED":  # otherwise the run's own error matters more
                    raise

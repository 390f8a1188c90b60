"""Adapters that make mmengine's backends resume runs, report the exit status and upload no code."""

import os
from collections.abc import Mapping
from copy import deepcopy
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Literal

from mmengine.config import Config
from mmengine.registry import VISBACKENDS
from mmengine.visualization import (
    ClearMLVisBackend,
    MLflowVisBackend,
    NeptuneVisBackend,
    WandbVisBackend,
)

from registry.errors import ConfigError
from registry.findings import Finding, warn
from registry.training.engine.mmengine_classes import build_class, find_class

Status = Literal["FINISHED", "FAILED", "KILLED"]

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
# The files to upload. By default, mmengine would upload every Python file in the run's folder and,
# for ClearML, every checkpoint.
ARTIFACTS = ("config.json", "metrics.json")
# Disables W&B's extra data collection: setting -> (value, environment variable that overrides it).
WANDB_SETTINGS = {
    "save_code": (False, "WANDB_SAVE_CODE"),
    "disable_git": (True, "WANDB_DISABLE_GIT"),
    "console": ("off", "WANDB_CONSOLE"),
    "x_disable_meta": (True, "WANDB_X_DISABLE_META"),
    "x_disable_stats": (True, "WANDB_X_DISABLE_STATS"),
    "x_disable_machine_info": (True, "WANDB_X_DISABLE_MACHINE_INFO"),
    "x_save_requirements": (False, "WANDB_X_SAVE_REQUIREMENTS"),
}
WANDB_EXIT_CODES = {"FINISHED": 0, "FAILED": 1, "KILLED": 255}


class Dashboard:
    """One of mmengine's backends, used as it is."""

    def __init__(self, backend: Any) -> None:
        self.backend = backend

    def start(self, cfg: Config | None, run_id: str | None) -> str | None:
        """Start a run or resume ``run_id``, and log the config; return the run's id, if any."""
        if cfg is not None:
            self.backend.add_config(cfg)
        return None

    def add_scalars(self, values: Mapping[str, float], iteration: int) -> None:
        """Log numbers by name."""
        self.backend.add_scalars(dict(values), iteration)

    def add_image(self, name: str, image: Any, iteration: int) -> None:
        """Log an image: uint8, (H, W, 3), RGB."""
        self.backend.add_image(name, image, iteration)

    def close(self, status: Status) -> None:
        """Flush, and end the run."""
        self.backend.close()


class _Wandb(Dashboard):
    """Adapts mmengine's W&B backend, which drops the step and uploads the current folder."""

    def start(self, cfg: Any, run_id: str | None) -> str | None:
        os.environ.setdefault("WANDB_ERROR_REPORTING", "false")  # it has no other switch
        arguments = self.backend._init_kwargs = dict(self.backend._init_kwargs or {})
        saves_code = bool(arguments.get("save_code") or self.backend._log_code_name)
        ours = {
            key: value for key, (value, name) in WANDB_SETTINGS.items() if name not in os.environ
        }
        arguments["settings"] = ours | dict(arguments.get("settings") or {})
        if run_id and not (arguments.get("id") or os.environ.get("WANDB_RUN_ID")):
            arguments["id"] = run_id
        if run_id and not {"resume", "resume_from", "fork_from"} & arguments.keys():
            arguments["resume"] = "allow"
        run = self.backend.experiment.run
        run.config.update(cfg.to_dict(), allow_val_change=True)
        run.define_metric("*", step_metric="iteration")
        if saves_code:
            run.log_code(name=self.backend._log_code_name)
        return str(run.id)

    def add_scalars(self, values: Mapping[str, float], iteration: int) -> None:
        super().add_scalars({**values, "iteration": iteration}, iteration)

    def add_image(self, name: str, image: Any, iteration: int) -> None:
        self.backend.experiment.log({"iteration": iteration}, commit=False)
        super().add_image(name, image, iteration)

    def close(self, status: Status) -> None:
        self.backend.experiment.finish(exit_code=WANDB_EXIT_CODES[status])
        super().close(status)


class _Mlflow(Dashboard):
    def start(self, cfg: Any, run_id: str | None) -> str | None:
        os.environ.setdefault("MLFLOW_DISABLE_TELEMETRY", "true")  # it has no other switch
        import mlflow

        backend = self.backend
        if not (run_id and mlflow.active_run() is None and self._reopen(mlflow, run_id)):
            backend.add_config(cfg)
        else:
            # MLflow never lets a parameter change, so changed settings are logged as tags
            keys = backend._tracked_config_keys or cfg
            params = backend._flatten({key: cfg.to_dict()[key] for key in keys})
            params |= backend._params or {}
            backend.cfg, backend._params = cfg, None
            logged = backend.experiment.get_run(run_id).data.params
            mlflow.set_tags(
                {f"resumed.{k}": v for k, v in params.items() if logged.get(k) != str(v)}
            )
            mlflow.log_text(cfg.pretty_text, "config.py")
        return str((mlflow.active_run() or mlflow.start_run()).info.run_id)

    def _reopen(self, mlflow: Any, run_id: str) -> bool:
        backend = self.backend
        mlflow.set_tracking_uri(backend._tracking_uri or Path(backend._save_dir).as_uri())
        try:
            mlflow.set_experiment(experiment_id=mlflow.get_run(run_id).info.experiment_id)
            mlflow.start_run(run_id)
        except mlflow.MlflowException as error:
            message = "MLflow begins a new run, as it cannot continue: {error}"
            warn(Finding("new_dashboard_run", message, error=error))
            return False
        return True

    def add_image(self, name: str, image: Any, iteration: int) -> None:
        # mmengine's backend uses the name as a file name, and drops the step
        super().add_image(f"{name}/{iteration:07d}.png", image, iteration)

    def close(self, status: Status) -> None:
        mlflow = self.backend.experiment
        run = mlflow.active_run()
        for name in ARTIFACTS if run is not None else ():
            if (file := Path(self.backend.cfg.work_dir, name)).is_file():
                mlflow.log_artifact(str(file))
        super().close(status)  # mmengine always reports FINISHED
        if run is not None and status != "FINISHED":
            mlflow.MlflowClient().set_terminated(run.info.run_id, status)


def build_dashboard(node: Any, path: str, folder: Path) -> Dashboard:
    """Build an entry of ``vis_backends``; its files go to ``folder`` unless it names another.

    Raises:
        ConfigError: its class or an argument is unknown, or its package is not installed.
    """
    if isinstance(node, Mapping):
        node = {key: value for key, value in node.items() if key != "name"}
    cls = find_class(VISBACKENDS, node, path)
    if (package := PACKAGES.get(node["type"])) and not find_spec(package):
        raise ConfigError(f"{path}: {node['type']} needs a package. Run: pip install {package}")
    node = {"save_dir": str(folder), **deepcopy(node)}  # backends change their arguments
    if issubclass(cls, MLflowVisBackend) and not node.get("tracking_uri"):
        node |= _default_mlflow_store(Path(node["save_dir"]).absolute(), node)
    backend = build_class(VISBACKENDS, node, path)
    if isinstance(backend, (MLflowVisBackend, ClearMLVisBackend)) and "artifact_suffix" not in node:
        # MLflow's backend also searches the subfolders, and so would upload its own copies again
        backend._artifact_suffix = ARTIFACTS if isinstance(backend, ClearMLVisBackend) else ()
    # By default, ClearML and Neptune upload the script and its repository's uncommitted changes.
    if isinstance(backend, ClearMLVisBackend):
        ours = {"auto_connect_frameworks": {"detect_repository": False, "pytorch": False}}
        backend._init_kwargs = ours | (backend._init_kwargs or {})
    if isinstance(backend, NeptuneVisBackend) and backend._init_kwargs is not None:  # else offline
        backend._init_kwargs = {"source_files": [], "git_ref": False} | backend._init_kwargs
    if isinstance(backend, WandbVisBackend):
        return _Wandb(backend)
    return _Mlflow(backend) if isinstance(backend, MLflowVisBackend) else Dashboard(backend)


def _default_mlflow_store(folder: Path, node: Mapping[str, Any]) -> dict[str, str]:
    """Return the arguments for a SQLite store, as MLflow refuses mmengine's default file store."""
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

"""The model zoo: list, load, apply, fit, verify and publish models.

Importing this package and listing entries load neither torch nor mmengine nor the Hub's client;
each function imports what it needs when it is first used.

Example:
    >>> import zoo
    >>> zoo.names("*-puppets", task="motion-transfer")
    ['fomm-puppets', 'monkeynet-puppets']
"""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any


def _check_origin() -> None:
    """Check that the packages ``registry`` and ``components`` are those installed beside this one.

    Raises:
        ImportError: another file of that name is first on ``sys.path``, or a package is missing.
    """
    folder = Path(__file__).resolve().parents[1]
    for name in ("registry", "components"):
        expected = folder / name / "__init__.py"
        spec = find_spec(name)
        if spec is None:
            raise ImportError(f"keypoint-zoo is incomplete: {expected} is missing. Reinstall it.")
        actual = Path(spec.origin or next(iter(spec.submodule_search_locations or ()))).resolve()
        if actual != expected:
            raise ImportError(
                f"{actual} shadows {expected} of keypoint-zoo: 'import {name}' finds it first. "
                "Rename it, or run Python from another folder."
            )


_check_origin()

from zoo.catalog.entry import Entry as Entry  # noqa: E402
from zoo.catalog.index import register_index as register_index  # noqa: E402
from zoo.models.listing import list_entries as list  # noqa: E402
from zoo.models.listing import names as names  # noqa: E402
from zoo.package.schema import LIBRARY_VERSION as _LIBRARY_VERSION  # noqa: E402

if TYPE_CHECKING:
    from registry.findings import KeypointZooWarning as KeypointZooWarning
    from registry.runtime.precision import use_precision as use_precision
    from zoo.dispatch.evaluate import evaluate as evaluate
    from zoo.dispatch.train import train as train
    from zoo.drawing.animate import animate as animate
    from zoo.drawing.animation_frames import AnimationResult as AnimationResult
    from zoo.drawing.edit import PictureLayers as PictureLayers
    from zoo.drawing.edit import edit as edit
    from zoo.drawing.edit import layers as layers
    from zoo.drawing.forecast import ForecastResult as ForecastResult
    from zoo.drawing.forecast import forecast as forecast
    from zoo.drawing.render import Render as Render
    from zoo.drawing.swap import swap as swap
    from zoo.errors import ZooError as ZooError
    from zoo.evaluation.scores import Scores as Scores
    from zoo.hub.upload import PushResult as PushResult
    from zoo.models.doctor import doctor as doctor
    from zoo.models.export import ExportResult as ExportResult
    from zoo.models.export import export as export
    from zoo.models.info import ModelInfo as ModelInfo
    from zoo.models.info import info as info
    from zoo.models.landmark_loss import LandmarkLoss as LandmarkLoss
    from zoo.models.load import build as build
    from zoo.models.load import load as load
    from zoo.models.model import Model as Model
    from zoo.models.publishing.publish import push as push
    from zoo.models.publishing.save import save as save
    from zoo.models.pull import PullResult as PullResult
    from zoo.models.pull import pull as pull
    from zoo.models.verify import VerifyResult as VerifyResult
    from zoo.models.verify import verify as verify
    from zoo.tracking.distillation.distill import distill as distill
    from zoo.tracking.evaluation.instance_scores import score_instances as score_instances
    from zoo.tracking.fewshot.fit import FitResult as FitResult
    from zoo.tracking.fewshot.fit import fit as fit
    from zoo.tracking.inference.live import LivePredictor as LivePredictor
    from zoo.tracking.inference.predict import predict as predict
    from zoo.tracking.inference.predict import predict_recordings as predict_recordings
    from zoo.tracking.results.masks import Masks as Masks
    from zoo.tracking.results.tracks import Tracks as Tracks
    from zoo.tracking.training.prepare import PreparedSet as PreparedSet
    from zoo.tracking.training.prepare import prepare as prepare
    from zoo.training.compare import CompareResult as CompareResult
    from zoo.training.compare import compare as compare
    from zoo.training.initial_weights import initial_weights as initial_weights
    from zoo.training.train import TrainResult as TrainResult

__version__ = _LIBRARY_VERSION

# public name -> the module that defines it, imported on first use
_LAZY_IMPORTS = {
    "AnimationResult": "zoo.drawing.animation_frames",
    "CompareResult": "zoo.training.compare",
    "ExportResult": "zoo.models.export",
    "FitResult": "zoo.tracking.fewshot.fit",
    "ForecastResult": "zoo.drawing.forecast",
    "KeypointZooWarning": "registry.findings",
    "LandmarkLoss": "zoo.models.landmark_loss",
    "LivePredictor": "zoo.tracking.inference.live",
    "Masks": "zoo.tracking.results.masks",
    "Model": "zoo.models.model",
    "ModelInfo": "zoo.models.info",
    "PictureLayers": "zoo.drawing.edit",
    "PreparedSet": "zoo.tracking.training.prepare",
    "PullResult": "zoo.models.pull",
    "PushResult": "zoo.hub.upload",
    "Render": "zoo.drawing.render",
    "Scores": "zoo.evaluation.scores",
    "Tracks": "zoo.tracking.results.tracks",
    "TrainResult": "zoo.training.train",
    "VerifyResult": "zoo.models.verify",
    "ZooError": "zoo.errors",
    "animate": "zoo.drawing.animate",
    "build": "zoo.models.load",
    "compare": "zoo.training.compare",
    "distill": "zoo.tracking.distillation.distill",
    "doctor": "zoo.models.doctor",
    "edit": "zoo.drawing.edit",
    "evaluate": "zoo.dispatch.evaluate",
    "export": "zoo.models.export",
    "fit": "zoo.tracking.fewshot.fit",
    "forecast": "zoo.drawing.forecast",
    "info": "zoo.models.info",
    "initial_weights": "zoo.training.initial_weights",
    "layers": "zoo.drawing.edit",
    "load": "zoo.models.load",
    "predict": "zoo.tracking.inference.predict",
    "predict_recordings": "zoo.tracking.inference.predict",
    "prepare": "zoo.tracking.training.prepare",
    "pull": "zoo.models.pull",
    "push": "zoo.models.publishing.publish",
    "save": "zoo.models.publishing.save",
    "score_instances": "zoo.tracking.evaluation.instance_scores",
    "swap": "zoo.drawing.swap",
    "train": "zoo.dispatch.train",
    "use_precision": "registry.runtime.precision",
    "verify": "zoo.models.verify",
}
__all__ = ["Entry", "list", "names", "register_index", *_LAZY_IMPORTS]


def __getattr__(name: str) -> Any:
    if name not in _LAZY_IMPORTS:
        raise AttributeError(f"module '{__name__}' has no attribute '{name}'")
    try:
        return getattr(import_module(_LAZY_IMPORTS[name]), name)
    except ImportError:
        from registry.errors import explain_system_libraries  # lazy: this imports mmengine

        with explain_system_libraries():
            raise


def __dir__() -> Any:
    return __all__

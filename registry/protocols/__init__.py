"""The interfaces of components, one or more per role.

A constructor takes other components by annotating an argument with one of these classes:
``encoder: Encoder``. :func:`registry.build.build` reads the annotations, so a component in the
wrong place is rejected before anything is built. A component need not inherit from its protocol. It
is enough to have the methods, with the same argument names in the same order. Extra arguments need
defaults, and those of a network's ``forward`` may have other names.

Attributes and methods that have a default here are optional. Registering a class adds those that it
lacks, so callers can rely on them. The class's own methods do not see the defaults of
``differentiable``, ``hole``, ``in_precision`` and a dataset's ``prepare``, and may use these names
for other things. For shapes and fields see :mod:`registry.contract`.
"""

from registry.protocols.data import (
    ClipDataset,
    Dataset,
    ImageDataset,
    Reader,
    Spline,
    Transform,
    Warp,
)
from registry.protocols.instances import (
    FaceFinder,
    InstanceDetector,
    OnlineTracker,
    SubjectFinder,
    TopDownModel,
    Tracker,
)
from registry.protocols.lookup import (
    PROTOCOLS,
    get_role,
    required_methods,
    role_defaults,
    with_defaults,
)
from registry.protocols.metrics import Competitors, Metric
from registry.protocols.networks import (
    AppearanceEncoder,
    BackgroundMotion,
    Bottleneck,
    Compositor,
    Critic,
    Decoder,
    Encoder,
    FlowEstimator,
    FramePredictor,
    HeatmapPrior,
    MotionDecoder,
    MotionNetwork,
    Network,
    Predictor,
    Prior,
    Rasterizer,
    ShapePrior,
)
from registry.protocols.rendering import Driver, FindsSubject, Forecasts, Renders
from registry.protocols.training import BatchPredictor, Hook, Loss, Pipeline

__all__ = [
    "PROTOCOLS",
    "AppearanceEncoder",
    "BackgroundMotion",
    "BatchPredictor",
    "Bottleneck",
    "ClipDataset",
    "Competitors",
    "Compositor",
    "Critic",
    "Dataset",
    "Decoder",
    "Driver",
    "Encoder",
    "FaceFinder",
    "FindsSubject",
    "FlowEstimator",
    "Forecasts",
    "FramePredictor",
    "HeatmapPrior",
    "Hook",
    "ImageDataset",
    "InstanceDetector",
    "Loss",
    "Metric",
    "MotionDecoder",
    "MotionNetwork",
    "Network",
    "OnlineTracker",
    "Pipeline",
    "Predictor",
    "Prior",
    "Rasterizer",
    "Reader",
    "Renders",
    "ShapePrior",
    "Spline",
    "SubjectFinder",
    "TopDownModel",
    "Tracker",
    "Transform",
    "Warp",
    "get_role",
    "required_methods",
    "role_defaults",
    "with_defaults",
]

"""A model of the zoo as the start of a training."""

from registry.build import resolve
from registry.composition.misfit import find_parts
from registry.composition.published import training_only_arguments
from registry.errors import ConfigError
from registry.training.initial_weights import InitialWeights
from zoo.errors import ZooError
from zoo.models.architecture import describe_as_part
from zoo.models.load import load


def initial_weights(ref: str) -> InitialWeights:
    """Return the weights and credits of a model that ``train.init`` names.

    Give this function to :func:`registry.train` as ``find_weights``.

    Args:
        ref: as for :func:`load`.

    Raises:
        ConfigError: the model cannot be loaded.
    """
    try:
        model = load(ref)
    except ZooError as error:
        raise ConfigError(f"train.init: '{ref}' is no config or run. {error}") from error
    node, outer = describe_as_part(ref, model.package, "pipeline")
    rows = [
        {**row, "part": row["part"].removeprefix("pipeline.")}
        for row in outer["pretrained_backbones"]
    ]
    rows.append({"part": "pipeline", "name": model.entry.name})
    rows[-1] |= {"license": model.entry.license} if model.entry.license else {}
    framing = model.preprocess.to_record() if model.preprocess else None
    training_only = [
        f"{path}.{name}".removeprefix("model.")
        for path, part in find_parts(node).items()
        for name in training_only_arguments(resolve(part["type"], path))
    ]
    return InitialWeights(ref, model.state_dict(), rows, training_only, node, framing)

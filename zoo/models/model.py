"""The type that ``zoo.load`` and ``zoo.build`` return: a pipeline together with its metadata."""

from __future__ import annotations

import pkgutil
from annotationlib import Format, get_annotations
from functools import cache
from pathlib import Path
from types import new_class
from typing import TYPE_CHECKING, Any, ClassVar, SupportsIndex, cast

import numpy as np
import torch
from PIL.Image import Image
from torch import Tensor, nn

from registry.contract import Batch, Outputs
from registry.data.loader import evenly_spaced
from registry.data.out_of_distribution import (
    MAX_UNUSUAL_FRACTION,
    NUM_CHECKED_IMAGES,
    OodDetector,
    warn_out_of_distribution,
)
from registry.findings import Finding, warn
from registry.image_size import as_pair
from registry.protocols import FindsSubject, TopDownModel, with_defaults
from registry.typecheck import is_shipped
from zoo.catalog.abilities import METHODS, advise_models
from zoo.catalog.entry import Entry
from zoo.models.find_points import find_points
from zoo.models.inference_methods import (
    autocast_to_weights,
    keep_modes,
    run_inference,
    wrap_inference_methods,
)
from zoo.models.preprocess import Images, Preprocess, PreprocessedImages
from zoo.package.reader import Package

if TYPE_CHECKING:
    from zoo.hub.upload import PushResult

MAX_CROP_ASPECT = 1.2  # of the longer side of a crop to its shorter one
IMAGE_TYPES = (Tensor, PreprocessedImages, np.ndarray, Image, str, Path, bytes, list, tuple)


class Model(nn.Module):
    """A pipeline that is ready for use, as ``zoo.load`` and ``zoo.build`` return it.

    The object is an instance both of this class and of its pipeline's class, so it has the
    pipeline's submodules, state-dict keys and methods (``reconstruct``, ``animate``, ...). It can
    be copied, pickled, moved with ``to`` and fine-tuned like any module. It also has all
    attributes of :class:`registry.protocols.TopDownModel` and
    :class:`registry.protocols.FindsSubject`.

    Attributes:
        entry: the model's row of the index; derived from the package or run if it has no row.
        keypoints: ``count``, ``names``, ``edges``, ``flip_pairs``, ``groups`` and ``semantics``.
        preprocess: resizes images for it; None if its config states no image size.
        package: the package that it was loaded from, without the weights' bytes; None for a run or
            a config.
        run_config: the resolved config of the run that it was loaded from, with its overrides.
        overrides: the overrides that the model was loaded with, if any.
        cache_dir: the Hub cache that has the backbones of its package; None for the default one.
        ood_detector: statistics of the training images, with which ``predict`` recognises
            out-of-distribution input; None if they are unknown. Set it to None to skip that check.
        pipeline_class: the registered class of the pipeline.
        task: as the Hub names tasks, such as ``keypoint-detection``.
        frames: how many frames a prediction needs.

    Example:
        ``zoo.predict(model, ["a.jpg", "b.jpg"]).xy`` is (2, individuals, K, 2) in pixels.
    """

    entry: Entry
    keypoints: dict[str, Any]
    preprocess: Preprocess | None = None
    package: Package | None = None
    run_config: dict[str, Any] | None = None
    overrides: dict[str, Any] | None = None
    cache_dir: str | Path | None = None
    ood_detector: OodDetector | None = None
    pipeline_class: ClassVar[type[nn.Module]]
    task: ClassVar[str]
    frames: int
    _refusals_of_images: ClassVar[tuple[type[Exception], ...]] = ()
    _keeps_modes: bool = False
    _weights_file: Path | None = None  # that it was loaded from; None if it was only built

    def __getattr__(self, name: str) -> Any:
        try:
            return super().__getattr__(name)
        except AttributeError as error:
            if name not in METHODS:
                raise
            advice = advise_models(METHODS[name])
            if name == "compose":
                advice = f"zoo.layers gives the layers of every model that has them. {advice}"
            raise AttributeError(f"this model has no method {name}. {advice}") from error

    @staticmethod
    def from_pipeline(
        pipeline: nn.Module,
        *,
        entry: Entry,
        keypoints: dict[str, Any],
        preprocess: Preprocess | None,
        package: Package | None = None,
        ood_detector: OodDetector | None = None,
    ) -> Model:
        """Turn a pipeline into a model, in place, with these attributes, and return it."""
        # A wrapper module would change the state-dict keys and hide the pipeline's methods, so the
        # object changes its class instead, as with torch.nn.utils.parametrize.
        if not isinstance(pipeline, Model):
            pipeline.__class__ = _model_class(cast(type, type(pipeline)))
        model = cast(Model, pipeline)
        for protocol in (TopDownModel, FindsSubject):
            with_defaults(model, protocol)
        model.entry = entry
        model.keypoints = keypoints
        model.preprocess = preprocess
        model.package = package
        model.ood_detector = ood_detector
        return model

    def forward(self, batch: Tensor | Batch | None = None, *args: Any, **kwargs: Any) -> Any:
        """Return the points of images, with gradients; or the training outputs of a ``Batch``.

        Like any module, it computes in the mode that it is in. In evaluation mode, it gives the
        points that :func:`zoo.predict` finds: those of the main subject if the model looks for it,
        and NaN if there is none. An image of the model's own size counts as a crop of the subject,
        and gets the points of :meth:`predict`. In training mode, every image is stretched to that
        size. An exported graph cannot search, so it takes every image for a crop.

        The images may also be uint8, or one or more pictures as :func:`zoo.predict` takes them.

        Shapes:
            (B, 3, H, W) RGB in [0, 1] -> (B, K, 2), (x, y) in [-1, 1]; or Batch -> Outputs

        Raises:
            TypeError: the model finds no landmarks in images.
            ValueError: :func:`zoo.predict` refuses the images, such as floats from 0 to 255.
            RuntimeError: the images need a gradient, and the model's points have none.
        """
        with autocast_to_weights(self):
            if batch is None:  # a user's forward may give its argument another name
                return self._call_pipeline_forward(*args, **kwargs)
            if not isinstance(batch, IMAGE_TYPES):
                return self._call_pipeline_forward(batch, *args, **kwargs)
            if self._refusals_of_images:
                try:  # a user's forward may have its own use for images
                    return self._call_pipeline_forward(batch, *args, **kwargs)
                except self._refusals_of_images:
                    pass
            return find_points(self, batch, *args, **kwargs)

    def _call_pipeline_forward(self, *args: Any, **kwargs: Any) -> Any:
        if not self.training:
            return super().forward(*args, **kwargs)
        with keep_modes(self):
            return super().forward(*args, **kwargs)

    def predict(self, images: Images | PreprocessedImages | Tensor, **options: Any) -> Outputs:
        """Run the network on images as they are; :func:`zoo.predict` gives points in pixels.

        Only models whose pipeline takes images have this method. It does not look for the animals,
        not even with the model's own detector. If ``takes_crops`` is true, each image must
        therefore be a square crop around one animal, and there is a warning if the images are not
        square or score too low. For other models without calibrated scores, the warning says if
        up to 16 of the images are out of distribution. A tensor of the model's size is not checked.
        It computes in evaluation mode and without gradients, and leaves the model as it was.

        Args:
            images: one image or a list of images of any size (paths, PIL images, (H, W, 3) uint8
                RGB), the result of ``preprocess``, or a batch (B, 3, H, W) RGB, uint8 or in [0, 1],
                which is stretched to the model's size. Without ``preprocess``, only floats.
            options: further arguments of the pipeline's own ``predict``, if it has any.

        Returns:
            Outputs with ``landmarks``, whose ``xy`` (B, K, 2) is (x, y) in [-1, 1] of the network's
            input. ``to_original`` of the result of ``preprocess`` maps it to pixels.

        Raises:
            ValueError: the input is of another type, shape or range.
            OSError: a file cannot be read as an image.
        """
        batch = images
        if self.preprocess is not None:
            if not isinstance(images, (Tensor, PreprocessedImages)):
                images = self.preprocess(images)
            parameter: Tensor = next(self.parameters())
            batch = self.preprocess.to_batch(images).to(parameter.device, parameter.dtype)
            is_calibrated = bool(self.min_mean_score)
            if self.ood_detector is not None and not (is_calibrated or isinstance(images, Tensor)):
                sample = batch[evenly_spaced(len(batch), NUM_CHECKED_IMAGES)]
                warn_out_of_distribution(
                    run_inference(self, self.ood_detector.remarks, self, sample)
                )
        outputs: Outputs = run_inference(self, super().predict, batch, **options)  # type: ignore[misc]
        if self.takes_crops and (self.min_mean_score or self.instance_detector is not None):
            _warn_unless_crops(self, images, outputs)
        return outputs

    def push_to_hub(
        self,
        repo_id: str,
        *,
        license: str | None = None,
        private: bool | None = None,
        token: str | None = None,
        commit_message: str | None = None,
        revision: str | None = None,
        **options: Any,
    ) -> PushResult:
        """Publish the model as it is now, with a card; ``zoo.load("hf:owner/name")`` loads it.

        Args:
            repo_id: ``owner/name``, or a name in your own account; created if missing.
            license: of the weights, such as ``apache-2.0``. By default it is that of the model's
                package, or else ``unknown``.
            private: False creates a public repository, and is required to publish in an existing
                public one.
            token: the Hub token to use instead of the stored one.
            commit_message: the first line of the commit message.
            revision: the branch to publish to, instead of main.
            **options: as for :func:`zoo.push`, such as ``tag``, ``create_pr`` and ``notes``.

        Raises:
            ZooError: the model cannot be published, or the Hub refuses it or does not respond.
        """
        push = pkgutil.resolve_name("zoo:push")  # bound late, since publishing builds on this class
        options = {"message": commit_message, "branch": revision, **options}
        result: PushResult = push(
            self, repo_id, license=license, private=private, token=token, **options
        )
        return result

    @property
    def crop_scale(self) -> float | None:
        """The training crop size relative to the subject's length; None for whole frames."""
        return None if self.ood_detector is None else self.ood_detector.room

    @property
    def takes_crops(self) -> bool:
        """Whether its own methods, and an exported file, expect a crop around one animal."""
        return self.instance_detector is not None or bool(self.crop_scale)

    def __reduce_ex__(self, protocol: SupportsIndex) -> tuple[Any, ...]:
        # pickle cannot look up a generated class by its name, but it can look up the pipeline's
        return _empty_model, (self.pipeline_class,), self.__getstate__()  # type: ignore[no-untyped-call]


def _list_refusals_of_images(pipeline_class: Any) -> tuple[type[Exception], ...]:
    """Return the errors by which a ``forward`` refuses images; none if it need not be tried."""
    annotations = get_annotations(pipeline_class.forward, format=Format.STRING)
    if next(iter(annotations.values()), "").rpartition(".")[2] != "Batch":
        return AttributeError, TypeError
    # A user's forward may keep the annotation of its base, and take images too.
    owner = next(base for base in pipeline_class.__mro__ if "forward" in vars(base))
    return () if is_shipped(owner) else (Exception,)


def _warn_unless_crops(model: Model, images: Any, outputs: Outputs) -> None:
    """Warn if more than a few images are stretched, or score less than crops of an animal do."""
    if model.preprocess is None or torch.compiler.is_compiling():
        return
    if isinstance(images, PreprocessedImages):
        ratios = np.abs(images.affines[:, 0, 0] / images.affines[:, 1, 1])
    elif images.shape[-2:] == as_pair(model.preprocess.image_size):
        return  # the chain passes such crops, and must not wait for the device
    else:
        ratios = np.full(len(images), images.shape[-1] / images.shape[-2])
    is_stretched = np.maximum(ratios, 1 / ratios) > MAX_CROP_ASPECT
    is_unsure = np.zeros_like(is_stretched)
    if outputs.landmarks is not None and outputs.landmarks.score is not None:
        scores = outputs.landmarks.score.float().mean(dim=1).cpu().numpy()
        is_unsure = scores < (model.min_mean_score or 0)
    if (is_stretched | is_unsure).mean() > MAX_UNUSUAL_FRACTION:
        problem = "are not square" if is_stretched.any() else "score too low for that"
        count = (is_stretched if is_stretched.any() else is_unsure).sum()
        message = (
            "model.predict expects a square crop around one animal and does not look for it, but "
            "{count} of {total} images {problem}. For whole frames, use zoo.predict(model, "
            "frames)."
        )
        finding = Finding("not_a_crop", message, count=count, total=len(ratios), problem=problem)
        warn(finding, stacklevel=3)


@cache
def _model_class(pipeline_class: type) -> type[Model]:
    """Return the subclass of ``Model`` and a pipeline's class, named like the latter."""
    attributes: dict[str, Any] = {
        "pipeline_class": pipeline_class,
        "__module__": pipeline_class.__module__,
        "__doc__": pipeline_class.__doc__,
        "_refusals_of_images": _list_refusals_of_images(pipeline_class),
        **wrap_inference_methods(pipeline_class),
    }
    if not hasattr(pipeline_class, "predict"):
        attributes["predict"] = property()  # unreadable, so hasattr(model, "predict") is False
    bases = (Model, pipeline_class)
    return new_class(pipeline_class.__name__, bases, exec_body=lambda body: body.update(attributes))


def _empty_model(pipeline_class: type) -> Model:
    """Return an uninitialised model, whose state pickle or copy then restores."""
    return object.__new__(_model_class(pipeline_class))

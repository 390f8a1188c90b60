"""What a pipeline says about itself on the cards of its models."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class CardText:
    """The passages of a model card that depend on the pipeline; an empty one has a default.

    Attributes:
        summary: completes the sentence "This model ...", without a full stop.
        commands: lines that follow ``keypoint-zoo``, with ``{}`` in place of the model's name.
        cropped_subject: what ``predict`` takes a crop of, such as "one head".
        example: Python code that uses ``model``. ``{count}`` is replaced by the number of
            landmarks, and ``{frames}`` by the number of frames that the model needs.
        imports: the example's imports, if it needs others than NumPy and ``zoo``.
        limit: sentences on the model's limitations, which replace those on the shape of its input.
        is_unsupervised: whether it learns even named keypoints without labelled images, as from
            unpaired poses. The card then has the tag ``unsupervised``.
    """

    summary: str = ""
    commands: tuple[str, ...] = ()
    cropped_subject: str = ""
    example: str = ""
    imports: str = ""
    limit: str = ""
    is_unsupervised: bool = False

"""The card of a package, ``README.md``, generated from config and evaluation except for one part.

What a person wrote between the two marker lines is copied from the old card to the new one. Names
and texts may come from anywhere, so each is quoted (front matter) or escaped (text).
"""

from zoo.models.publishing.model_card.backbones import get_backbone_license
from zoo.models.publishing.model_card.card import (
    INTEGRITY_SECTION,
    get_repo_id,
    render_card,
)
from zoo.models.publishing.model_card.front_matter import PIPELINE_TAGS
from zoo.models.publishing.model_card.results import RESULT_ORIGINS
from zoo.models.publishing.model_card.usage import USAGE_EXAMPLES, USAGE_IMPORTS
from zoo.package.card_edits import NOTES_BEGIN, NOTES_END, get_user_notes

__all__ = [
    "INTEGRITY_SECTION",
    "NOTES_BEGIN",
    "NOTES_END",
    "PIPELINE_TAGS",
    "RESULT_ORIGINS",
    "USAGE_EXAMPLES",
    "USAGE_IMPORTS",
    "get_backbone_license",
    "get_repo_id",
    "get_user_notes",
    "render_card",
]

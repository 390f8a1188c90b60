"""What an owner has written into a model card, and carrying it over into a new card."""

import math
import re
from typing import Any

from zoo.errors import PublishRefusedError

NOTES_BEGIN = "<!-- notes -->"
NOTES_END = "<!-- /notes -->"
FRONT_MATTER = re.compile(
    r"\A\ufeff?\s*---[ \t]*\r?\n(.*?)^---[ \t]*\r?$", re.DOTALL | re.MULTILINE
)
# The keys that are generated from a package. All others, such as extra_gated_prompt, are custom.
GENERATED_KEYS = (
    *("license", "library_name", "pipeline_tag", "tags"),
    *("datasets", "base_model", "metrics", "model-index"),
)
LICENSE_DETAILS = {"license_name": r"\S+ licence", "license_link": "LICENSE"}  # generated values
FOLDER_COMMENT = "  # the folder of this card; or its path"
LOADED_LOCATION = re.compile(
    r'^model = zoo\.load\("(dir:\.|hf:[^"@]+|[a-z0-9.-]+)"\)', re.MULTILINE
)


def with_repo_id(card: str, repo_id: str) -> str:
    """Return a card whose examples name this repository, instead of any other reference."""
    match = LOADED_LOCATION.search(card)
    if match is None:
        return card
    for example in ('zoo.load("{}"', 'zoo.verify("{}"', "keypoint-zoo predict {} "):
        card = card.replace(example.format(match[1]), example.format(f"hf:{repo_id}"))
    return card.replace(FOLDER_COMMENT, "")


def read_front_matter(card: str, where: str = "README.md") -> dict[str, Any]:
    """Return the keys of a card's front matter; none if it has no front matter.

    Raises:
        PublishRefusedError: it is not valid YAML, so a new card would lose its keys.
    """
    import yaml

    match = FRONT_MATTER.match(card)
    try:
        fields = yaml.safe_load(match[1]) if match else None
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        reason = " ".join(str(error).split())[:200]
        raise PublishRefusedError(
            f"{where}: the text between its two lines --- is not valid YAML ({reason}). Correct it."
        ) from error
    return fields if isinstance(fields, dict) else {}


def keep_custom_keys(card: str, old_card: str, where: str = "README.md") -> str:
    """Return a card with the custom keys of an older one, which ``where`` names in errors."""
    import yaml

    fields = read_front_matter(card)
    old_fields = read_front_matter(old_card, where)
    kept = {k: v for k, v in old_fields.items() if k not in GENERATED_KEYS and v != fields.get(k)}
    has_same_license = fields.get("license") == old_fields.get("license")
    for key, generated in LICENSE_DETAILS.items():
        if not has_same_license or re.fullmatch(generated, str(kept.get(key))):
            kept.pop(key, None)
    match = FRONT_MATTER.match(card)
    if not kept or match is None:
        return card
    text = yaml.safe_dump(fields | kept, sort_keys=False, allow_unicode=True, width=math.inf)
    return f"{card[: match.start(1)]}{text}{card[match.end(1) :]}"


def keep_notes(card: str, old_card: str, where: str = "README.md") -> str:
    """Return a card with the notes of an older one, unless it has notes of its own."""
    notes = get_user_notes(old_card, where)
    return card.replace(f"{NOTES_BEGIN}\n\n{NOTES_END}", f"{NOTES_BEGIN}\n{notes}\n{NOTES_END}")


def get_user_notes(text: str, where: str = "README.md") -> str:
    """Return the text between the two marker lines of a card; '' if it has no markers.

    Raises:
        PublishRefusedError: a marker is missing or repeated, so a new card would lose the notes.
    """
    lines = text.splitlines()
    begins = [i for i, line in enumerate(lines) if line.strip() == NOTES_BEGIN]
    ends = [i for i, line in enumerate(lines) if line.strip() == NOTES_END]
    if not begins and not ends:
        return ""
    if len(begins) != 1 or len(ends) != 1 or ends[0] < begins[0]:
        raise PublishRefusedError(
            f"{where}: the notes must be between one line {NOTES_BEGIN} and one line {NOTES_END}."
        )
    return "\n".join(lines[begins[0] + 1 : ends[0]]).strip()

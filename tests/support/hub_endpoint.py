"""Point the Hub's client of this process at a stand-in."""

import huggingface_hub as hf
import pytest
from huggingface_hub import constants


def use_endpoint(patch: pytest.MonkeyPatch, url: str) -> None:
    template = constants.HUGGINGFACE_CO_URL_TEMPLATE.replace(constants.ENDPOINT, url)
    patch.setattr(constants, "HUGGINGFACE_CO_URL_TEMPLATE", template)
    patch.setattr(constants, "ENDPOINT", url)
    patch.setattr(hf.hf_api.api, "endpoint", url)

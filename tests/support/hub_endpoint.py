"""Point the Hub's client of this process at a stand-in."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import huggingface_hub as hf
import pytest
from huggingface_hub import constants

from tests.support.hub_server import serve
from tests.support.hub_state import ALICE, Hub


def use_endpoint(patch: pytest.MonkeyPatch, url: str) -> None:
    template = constants.HUGGINGFACE_CO_URL_TEMPLATE.replace(constants.ENDPOINT, url)
    patch.setattr(constants, "HUGGINGFACE_CO_URL_TEMPLATE", template)
    patch.setattr(constants, "ENDPOINT", url)
    patch.setattr(hf.hf_api.api, "endpoint", url)


@contextmanager
def serve_to_alice(folder: Path) -> Iterator[Hub]:
    """Run a Hub without Xet, which this process uses as Alice and with an empty cache."""
    with serve(folder / "hub", xet=False) as hub, pytest.MonkeyPatch.context() as patch:
        use_endpoint(patch, hub.url)
        patch.setattr(constants, "HF_HUB_CACHE", str(folder / "cache"))
        patch.setattr(constants, "HF_HUB_OFFLINE", False)
        patch.setattr(constants, "HF_HUB_DISABLE_TELEMETRY", True)
        patch.setattr(constants, "HF_HUB_DISABLE_XET", True)
        patch.setenv("NO_PROXY", "*")
        patch.setenv("HF_TOKEN", ALICE)
        hf.close_session()
        try:
            yield hub
        finally:
            hf.close_session()

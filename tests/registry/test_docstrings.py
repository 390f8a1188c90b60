"""``Source:`` lines: what the form check accepts, and which count as citations."""

import pytest

from registry import ENCODERS
from registry.docstrings import iter_citations
from registry.testing.checks import check_form


def test_source_none_is_not_a_citation(tmp_path):
    file = tmp_path / "module.py"
    file.write_text(
        'class A:\n    """Source: none; unlike lee eq 1"""\n'
        'class B:\n    """Source: lee eq 2; lee fig 3"""\n',
        encoding="utf-8",
    )
    citations = [(entry, name) for entry, _, _, name in iter_citations(file)]
    assert citations == [("lee eq 2", "B"), ("lee fig 3", "B")]


def test_a_built_in_component_cites_a_paper_or_says_none(monkeypatch):
    cls = ENCODERS.get("encoders/stem")

    def check_with(source):
        monkeypatch.setattr(cls, "__doc__", f"Encode.\n\nShapes: (B, 3, H, W)\n\n{source}")
        check_form("encoders/stem", cls)

    for source in ("Source: none", "Source: none (original design)", "Source: lee eq 2"):
        check_with(source)
    for source in ("", "Source:", "Source: nonetheless"):
        with pytest.raises(AssertionError, match="or 'Source: none'"):
            check_with(source)

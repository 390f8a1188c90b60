"""Published weights keep the share-alike and non-commercial terms of their sources."""

import pytest

import zoo
from tests.support.zoo_packages import loadable_package
from zoo.errors import PublishRefusedError
from zoo.models.publishing.licences import choose_license


def choose(license, *inherited):
    return choose_license(license, [{"name": "base", "license": each} for each in inherited], "new")


@pytest.mark.parametrize(
    ("inherited", "kept", "dropped"),
    [
        ("cc-by-sa-4.0", "cc-by-sa-4.0", "cc-by-nc-sa-4.0"),
        ("CC BY-SA 3.0", "cc-by-sa-4.0", "cc-by-4.0"),
        ("cc-by-nc-4.0", "cc-by-nc-sa-4.0", "mit"),
        ("cc-by-nc-sa-4.0", "cc-by-nc-sa-4.0", "cc-by-nc-4.0"),
        ("agpl-3.0", "agpl-3.0", "apache-2.0"),
    ],
)
def test_a_licence_must_keep_the_inherited_terms(inherited, kept, dropped):
    assert choose(kept, "apache-2.0", inherited) == kept
    with pytest.raises(PublishRefusedError, match="began from base"):
        choose(dropped, "apache-2.0", inherited)


def test_permissive_sources_leave_the_choice():
    assert choose("mit", "apache-2.0", "cc-by-4.0", None) == "mit"


def test_an_unnamed_licence_is_the_inherited_one_and_an_own_text_gets_a_warning(capsys):
    assert choose("unknown", "cc-by-nc-4.0", "cc-by-nc-sa-4.0") == "cc-by-nc-sa-4.0"
    assert choose("other", "cc-by-sa-4.0") == "other"
    assert "warning: 'new' began from base (cc-by-sa-4.0)" in capsys.readouterr().err


@pytest.mark.slow
def test_saving_a_loaded_model_keeps_its_terms(tmp_path):
    model = zoo.load(loadable_package(tmp_path / "tiny"))
    first = zoo.save(model, tmp_path / "first", name="first", license="cc-by-sa-4.0")
    with pytest.raises(PublishRefusedError, match=r"--license cc-by-sa-4\.0"):
        zoo.save(zoo.load(first), tmp_path / "second", name="second", license="mit")
    assert not (tmp_path / "second").exists()

"""Findings are data, and their words decide nothing."""

import json
import pickle

import numpy as np
import pytest
import yaml

import zoo
from components.data.motion.precompute_flow import prepare_flow
from registry import ConfigError, Finding
from registry.evaluation.results_table import store_notes
from registry.findings import collect_findings, warn, with_origin
from registry.subjects import PREPARE_AGAIN_HINT, Subjects
from tests.support.tiny.handheld import shot, write_frames
from zoo.cli import main

CUT = Finding("cut", "a cut at {frame}", frame=np.int64(3))


@pytest.mark.promise("Findings and warnings")
def test_a_warning_carries_its_finding_and_names_its_caller():
    with pytest.warns(zoo.KeypointZooWarning, match="^a cut at 3$") as caught:
        warn(CUT)
    assert caught[0].message.finding.values == {"frame": 3}
    assert caught[0].filename == __file__


def test_users_text_is_no_template_even_after_pickling():
    finding = pickle.loads(pickle.dumps(with_origin("a {b} {", "{0}.mp4", "note")))
    assert finding.line == "warning: {0}.mp4: a {b} {"


def test_rows_hold_plain_data():
    row = yaml.safe_load(yaml.safe_dump(store_notes([CUT, "of a plugin"])))
    assert row["warnings"] == ["a cut at 3", "of a plugin"]
    assert [each["code"] for each in row["findings"]] == ["cut", "score_note"]


def test_prepare_advises_and_lists_findings_in_any_wording(tmp_path, register, monkeypatch, capsys):
    class Unsure:
        follows_prompt = True

        def find(self, footage):
            return Subjects(doubt="fog", notes=["a {plain} note"])

    monkeypatch.setattr("registry.findings.format_message", lambda *_: "reworded")
    clip = write_frames(tmp_path / "clip", shot(10)[0])
    words = ["prepare", "video", str(clip), "--out", str(tmp_path / "set"), "--workers", "0"]
    words += ["--finder", register("detectors", Unsure)["type"]]
    assert main(words) == 0
    assert PREPARE_AGAIN_HINT in capsys.readouterr().out
    words[4] += "2"
    assert main([*words, "--json"]) == 0
    findings = json.loads(capsys.readouterr().out)["findings"]
    values = {each["code"]: each["values"] for each in findings}
    assert values["uncertain_subject"]["doubt"] == "fog"
    assert values["finder_note"]["text"] == "a {plain} note"


def test_the_note_on_another_flow_estimator_is_a_finding():
    dataset = {"type": "datasets/flow_pairs"}
    loss = {"type": "losses/flow_agreement", "weights": "torchvision"}
    lines = []
    with collect_findings() as findings, pytest.raises(ConfigError):  # it names no folder
        prepare_flow({"data": {"train": dataset}, "losses": {"flow": loss}}, say=lines.append)
    assert [finding.code for finding in findings] == ["other_flow_estimator"]
    assert lines == [findings[0].line]

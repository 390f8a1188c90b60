"""A part in the wrong place is refused when the config is built, with the place and what to do."""

from dataclasses import replace
from functools import reduce

import pytest
import torch

import registry
from registry import ROLES, ConfigError, build, load_config
from registry.build import get_slots
from registry.contract import Outputs
from registry.field_checks import check_loss
from registry.protocols import get_role, role_defaults
from registry.testing.example_inputs import Example
from tests.support.cases import for_each
from tests.support.runs import start_job, write_config
from tests.support.tiny.component_arguments import EXAMPLES

NAMES = sorted(EXAMPLES)
ONE_OF = {  # a sound part of every role
    role: next(name for name in NAMES if name.startswith(f"{role}/")) for role in ROLES
}
SLOTS = [
    (name, key, role)
    for name in NAMES
    for key, protocols in get_slots(ROLES[name.split("/")[0]].get(name)).items()
    for role in ROLES
    if role not in {get_role(protocol) for protocol in protocols}
]


def error_of(node, path="model", slot=None):
    with pytest.raises(ConfigError) as caught:
        build(node, path, slot)
    return str(caught.value)


def node_of(name, **changes):
    return {"type": name, **EXAMPLES[name], **changes}


def test_every_pair_of_slot_and_role_is_tried():
    assert {role for *_, role in SLOTS} == set(ROLES)
    assert len(SLOTS) > 400


@pytest.mark.slow
@for_each(("name", "key", "role"), SLOTS)
def test_a_part_of_another_role_is_refused_with_its_place(name, key, role):
    wrong = ONE_OF[role]
    own = dict.fromkeys(map(get_role, get_slots(ROLES[name.split("/")[0]].get(name))[key]))
    text = error_of({"type": name, key: node_of(wrong), **_others(name, key)})
    assert (
        text == f"model.{key}: must be one of {' or '.join(own)}, but '{wrong}' is one of {role}."
    )


def _others(name, key):
    """Return the further arguments, parts left out so that the one in question is built first."""
    return {k: v for k, v in EXAMPLES[name].items() if k != key}


UNET = dict(type="encoders/unet", num_landmarks=3, stem_width=2, widths=(8, 8, 4))
OF_ONE_ROLE = {
    "an appearance encoder that needs the pose, as the encoder": (
        dict(encoder=node_of("encoders/part_appearance")),
        "model.encoder: 'encoders/part_appearance' does not fit Encoder: its "
        "forward(image, pose) must be forward(image).",
    ),
    "a decoder of motion, where poses are drawn": (
        dict(decoder=node_of("decoders/occlusion_aware")),
        "model.decoder: 'decoders/occlusion_aware' does not fit Decoder: its "
        "forward(source, motion) must be forward(drawn, appearance).",
    ),
    "a conditional critic, where nothing is its condition": (
        dict(image_critic=node_of("critics/conditional_image", conditional=True)),
        "model: pipelines/reconstruction: ValueError: image_critic sees only images; use one "
        "that is not conditional.",
    ),
    "a regressor of pictures that reads photographs": (
        dict(bottleneck=dict(type="bottlenecks/skeleton_regressor", encoder=UNET)),
        "model.bottleneck: bottlenecks/skeleton_regressor: ValueError: the encoder must read a "
        "one-channel pose image: set its in_channels to 1, or "
        "pass takes='pose_image' to encoders/stem.",
    ),
}


@pytest.mark.parametrize("case", OF_ONE_ROLE)
def test_a_part_of_the_right_role_and_the_wrong_kind_is_refused(case):
    changes, text = OF_ONE_ROLE[case]
    assert error_of(node_of("pipelines/reconstruction", **changes)) == text


def test_a_decoder_of_drawn_poses_is_refused_in_motion_transfer():
    node = node_of("pipelines/motion_transfer", decoder=node_of("decoders/spade"))
    assert error_of(node) == (
        "model.decoder: 'decoders/spade' does not fit MotionDecoder: its "
        "forward(drawn, appearance) must be forward(source, motion)."
    )


def test_a_pose_prior_without_images_is_no_dataset_of_clips():
    text = error_of(
        node_of("datasets/clips", frame_dataset=node_of("datasets/poses")), "data.train"
    )
    assert text.startswith("data.train.frame_dataset: 'datasets/poses' does not fit ClipDataset: ")


def test_a_part_where_none_belongs_is_refused():
    text = error_of(node_of("encoders/stem", width=UNET))
    assert text == (
        "model.width: this argument does not take a component. To take one, annotate it with a "
        "protocol from registry.protocols, as in 'encoder: Encoder'."
    )


# what losses read


def without(container, field):
    name, _, rest = field.replace("critic.features", "critic.real_features").partition(".")
    if isinstance(container, dict):
        return {key: value for key, value in container.items() if key != name}
    return replace(container, **{name: without(getattr(container, name), rest) if rest else None})


@for_each("name", [n for n in NAMES if n.startswith("losses/")])
def test_every_field_a_loss_reads_must_be_filled(name):
    """Without any one of them it is refused; with all of them it is not."""
    loss = build(node_of(name))
    assert loss.reads

    example = Example(node_of(name), loss)
    outputs, batch = example.outputs(), example.batch()
    if loss.example is not None:
        outputs, batch = loss.example(example)
    batch = replace(batch, both_ways=(batch.source, batch.driving))
    check_loss("some", loss, outputs, batch)
    for field in loss.reads:
        if field.startswith("batch."):
            inputs = outputs, without(batch, field.removeprefix("batch."))
        else:
            inputs = reduce(without, field.split("|"), outputs), batch
        with pytest.raises(ConfigError) as caught:
            check_loss("some", loss, *inputs)
        place = field.replace("batch.", "Batch.") if "batch." in field else f"Outputs.{field}"
        assert str(caught.value).startswith(f"losses.some: {type(loss).__name__} reads {place}, ")
        assert "it is produced by " in str(caught.value)
        assert str(caught.value).endswith("or remove 'losses.some'.")


WRONG_RUNS = {
    "a mask, without the scene": (
        dict(losses=dict(mask=dict(type="losses/layers"))),
        "losses.mask: Layers reads Batch.scene, which this config does not fill; it "
        "is produced by a dataset of clips with scene=True (data.train).",
    ),
    "motion, of a pipeline that redraws": (
        dict(losses=dict(moved=dict(type="losses/pixel", output_key="deformed"))),
        "losses.moved: Pixel reads Outputs.deformed, which this config does not fill; it is "
        "produced by pipelines/motion_transfer.",
    ),
    "a second view, without the transform": (
        dict(losses=dict(same=dict(type="losses/equivariance_points"))),
        "losses.same: EquivariancePoints reads Outputs.warped_landmarks, which this config does "
        "not fill; it is produced by transforms/second_view.",
    ),
    "a prior's critic, without data.prior": (
        dict(losses=dict(real=dict(type="losses/adversarial")), prior=None),
        "losses.real: Adversarial reads Outputs.pose_critic, which this config does not fill; it "
        "is produced by a pipeline with a prior, given data.prior.",
    ),
    "features, of a critic that hides them": (
        dict(losses=dict(like=dict(type="losses/feature_matching", weights=(1,)))),
        "losses.like: FeatureMatching reads Outputs.image_critic.features, which this config does "
        "not fill; it is produced by a critic that exposes its features, such as "
        "critics/feature_patch.",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("case", WRONG_RUNS)
def test_a_run_whose_loss_lacks_its_part_never_starts(case, tmp_path):
    changes, text = WRONG_RUNS[case]
    cfg = load_config(write_config(tmp_path))
    cfg["losses"] = changes["losses"]
    if "prior" in changes:
        cfg["data"].pop("prior")
    with pytest.raises(ConfigError) as caught:
        start_job(cfg, tmp_path / "run")
    assert str(caught.value).startswith(text)
    assert not (tmp_path / "run").exists()


@pytest.mark.parametrize(
    ("name", "field"), [("metrics/mask_iou", "layers.mask"), ("metrics/state_error", "states")]
)
def test_a_metric_that_lacks_its_part_is_left_out_before_the_first_step(name, field, tmp_path):
    cfg = load_config(write_config(tmp_path))
    cfg["evaluate"]["metrics"] = {"some": {"type": name}}
    cfg["data"]["fit"] = cfg["data"]["test"]
    job = start_job(cfg, tmp_path / "run")
    assert job.setup.left_out == (f"no some: this model has no {field}",)
    assert not job.setup.scored


# protocols themselves


@for_each("name", NAMES)
def test_every_optional_attribute_may_be_read_without_asking(name):
    role = name.split("/")[0]
    cls = ROLES[role].get(name)
    assert [a for a in role_defaults(role) if not hasattr(cls, a)] == []


def test_registering_completes_a_class_and_keeps_what_it_has(monkeypatch):
    class Plain(torch.nn.Module):
        fills = ("maps", "features")

        def forward(self, image):
            return image

    monkeypatch.setitem(ROLES["encoders"].module_dict, "encoders/test/plain", Plain)
    registry.ENCODERS.register_module("encoders/test/plain", force=True)(Plain)
    assert (Plain.in_channels, Plain.needs_pose, Plain.out_channels) == (3, False, None)
    assert Plain.fills == ("maps", "features")
    assert Plain.example is None


def test_every_field_of_the_contract_has_its_shape_and_meaning():
    text = Outputs.__doc__
    assert "\n    render: (B, 3, H, W) the reconstruction of ``target``," in text
    assert "\n    landmarks: of ``driving``." in text

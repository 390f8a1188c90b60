"""The optimizer step and the options of the ``train`` section."""

import pytest
import torch
from torch import nn
from torch.optim.swa_utils import AveragedModel, get_ema_multi_avg_fn

import zoo
from components.layers.networks.avgpool_hourglass import AvgpoolHourglass
from registry import ConfigError, load_config
from registry.io import checkpoint
from registry.training.optim.optimizer import describe_trained_losses
from registry.training.runner import train
from registry.training.step import ClippingOptimWrapper, TrainModule
from registry.training.sync_batch_norm import synchronize_batch_norm
from tests.support.runs import CONFIG, PLAIN, write_config

pytestmark = pytest.mark.usefixtures("short_summaries")

STEPS_ONLY = {"panels_every": 0, "measure_images": False}


def run(folder, text=CONFIG, **options):
    options = {f"train.{key}": value for key, value in options.items()}
    return train(load_config(write_config(folder, text=text), options), folder / "work")


def test_gradients_are_clipped_per_group_by_hand():
    a, b = (torch.nn.Parameter(torch.zeros(2)) for _ in range(2))
    sgd = torch.optim.SGD([{"params": [a]}, {"params": [b]}], lr=1.0)
    optim_wrapper = ClippingOptimWrapper(sgd, clip=1.0, amp=False)
    optim_wrapper.update_params(
        (a * torch.tensor([3.0, 4.0])).sum() + (b * torch.tensor([0.3, 0.4])).sum()
    )
    assert torch.allclose(a, torch.tensor([-0.6, -0.8]), atol=1e-5)  # norm 5 became 1
    assert torch.allclose(
        b, torch.tensor([-0.3, -0.4])
    )  # norm 0.5 stayed; together they are above 1


@pytest.mark.slow
def test_bfloat16_trains_on_the_cpu_with_float32_weights(tmp_path, monkeypatch):
    monkeypatch.setattr("registry.training.step.fast_bfloat16", lambda device: True)
    job = run(tmp_path, amp=True, iterations=2, **STEPS_ONLY)
    assert {p.dtype for p in job.module.parameters()} == {torch.float32}
    assert job.evaluated().bottleneck.encoder.head.weight.isfinite().all()
    # it really computed in bfloat16: the same run in float32 ends elsewhere, but near
    (tmp_path / "plain").mkdir()
    plain = run(tmp_path / "plain", amp=False, iterations=2, **STEPS_ONLY)
    pairs = list(zip(job.module.parameters(), plain.module.parameters()))
    assert any(not torch.equal(a, b) for a, b in pairs)
    assert max((a - b).abs().max().item() for a, b in pairs) < 0.01


@pytest.mark.slow
def test_group_options_reach_their_group(tmp_path):
    """A critic with rate zero keeps its weights while the generator moves."""
    start = run(tmp_path, iterations=1, lr=0.0, **STEPS_ONLY).module.pipeline.state_dict()
    (tmp_path / "b").mkdir()
    end = run(tmp_path / "b", iterations=2, groups={"prior": {"lr": 0.0}}, **STEPS_ONLY)
    end = end.module.pipeline.state_dict()
    critic = [k for k in start if k.startswith("prior.critic")]
    encoder = [k for k in start if k.startswith("encoder") and k.endswith("weight")]
    assert all(torch.equal(start[k], end[k]) for k in critic)
    assert any(not torch.equal(start[k], end[k]) for k in encoder)


def test_unknown_group_is_named_with_those_there_are(tmp_path):
    with pytest.raises(
        ConfigError, match="'critic' must be one of the groups generator, prior, bottleneck"
    ):
        run(tmp_path, groups={"critic": {"lr": 1.0}})


def test_parts_of_a_batch_are_equal(tmp_path):
    with pytest.raises(ConfigError, match=r"train.micro_batches=3 does not divide the 4 items"):
        run(tmp_path, micro_batches=3)


@pytest.mark.slow
def test_averaged_weights_by_hand(tmp_path):
    """ema = decay * ema + (1 - decay) * weights, from the weights after the first step on."""
    (tmp_path / "one").mkdir()
    (tmp_path / "two").mkdir()
    one = run(tmp_path / "one", PLAIN, iterations=1, ema=0.75)
    two = run(tmp_path / "two", PLAIN, iterations=2, ema=0.75, lr_factors=[])
    name = "encoder.net.head.weight"
    first = one.module.pipeline.state_dict()[name]
    second = two.module.pipeline.state_dict()[name]
    expected = 0.75 * first + 0.25 * second
    assert torch.allclose(two.evaluated().state_dict()[name], expected, atol=1e-7)
    saved = checkpoint.model_weights(checkpoint.load(tmp_path / "two/work/last.pth"))[name]
    assert torch.equal(saved, two.evaluated().state_dict()[name])


@pytest.mark.slow
@pytest.mark.parametrize("ema", [None, 0.5])
def test_the_job_finds_what_the_saved_model_finds(tmp_path, ema):
    # such as in the images of a run without scores
    found = run(tmp_path, PLAIN, iterations=2, ema=ema).evaluated()
    images = torch.rand(3, 3, 32, 32, generator=torch.Generator().manual_seed(0))
    xy, expected = (m.predict(images).landmarks.xy for m in (found, zoo.load(tmp_path / "work")))
    torch.testing.assert_close(xy, expected)


@pytest.mark.slow
def test_the_work_directory_holds_only_our_files(tmp_path):
    run(tmp_path, PLAIN, iterations=2)
    names = {path.name for path in (tmp_path / "work").iterdir()} - {"tensorboard"}
    files = {"config.json", "log.txt", "scalars.jsonl", "curve.png", "panels", "last.pth"}
    files |= {"usual.json", "training.png", "made_from.json", "record.json"}
    assert names == files


def test_conversion_to_synchronised_batch_norm_keeps_what_was_made_before():
    """The order of a run: averaged weights, then optimizer, then the conversion."""
    torch.manual_seed(0)
    net = AvgpoolHourglass(inputs=3, width=2, max_width=4, depth=2)
    average = AveragedModel(net, multi_avg_fn=get_ema_multi_avg_fn(0.75))
    parameters, names = list(net.parameters()), list(net.state_dict())
    synchronize_batch_norm(net)
    assert list(net.state_dict()) == names
    assert all(a is b for a, b in zip(parameters, net.parameters()))
    average.update_parameters(net)
    before = {name: value.clone() for name, value in net.named_parameters()}
    with torch.no_grad():
        for value in net.state_dict().values():
            value += 1
    average.update_parameters(net)
    for name, value in average.module.named_parameters():
        assert torch.allclose(value, before[name] + 0.25, atol=1e-6)
    fresh = AvgpoolHourglass(inputs=3, width=2, max_width=4, depth=2)
    fresh.load_state_dict(net.state_dict())
    x = torch.rand(1, 3, 8, 8)
    assert torch.allclose(fresh.eval()(x), net.eval()(x))


@pytest.mark.parametrize("fast", [True, False])
def test_autocast_only_where_bfloat16_is_fast(fast, monkeypatch):
    monkeypatch.setattr("registry.training.step.fast_bfloat16", lambda device: fast)
    net = nn.Linear(2, 2)
    optim_wrapper = ClippingOptimWrapper(
        torch.optim.SGD(net.parameters(), lr=1.0), clip=None, amp=True
    )
    with optim_wrapper.optim_context(net):
        assert net(torch.ones(1, 2)).dtype == (torch.bfloat16 if fast else torch.float32)


def test_a_loss_learns_with_a_note_unless_its_network_is_in_evaluation_mode():
    losses = {"learns": torch.nn.Linear(2, 1), "fixed": torch.nn.Linear(2, 1).eval()}
    module = TrainModule(torch.nn.Identity(), losses, [])
    assert [note.values["name"] for note in module.notes] == ["fixed"]
    [note] = describe_trained_losses(module)
    assert (note.values["name"], note.values["count"]) == ("learns", 3)

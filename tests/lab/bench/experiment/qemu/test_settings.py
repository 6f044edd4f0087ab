import pytest

from lab.bench.experiment.design import BUILTIN, load_experiment
from lab.bench.experiment.labs import OWN_LAB, LabChoice
from lab.bench.experiment.qemu.settings import qemu_config, workload_difference
from lab.bench.experiment.report import summary
from lab.bench.experiment.runner import check_can_run
from lab.common.errors import TopologyError
from tests.support.lab.experiment_design import load

FACTOR = "factors: {qemu: [off, minimal]}\n"


def test_qemu_is_a_factor_and_is_compared_by_the_transfer_time(tmp_path):
    experiment = load(tmp_path, FACTOR)

    assert [case.qemu for case in experiment.cases] == ["", "minimal"]
    assert [case.name for case in experiment.cases] == ["qemu=off", "qemu=minimal"]
    assert experiment.main_result == "transfer_s"


def test_table_counts_the_runs_of_qemu(tmp_path):
    run = {"case": "qemu=minimal", "repeat": 1, "outcome": "completed", "transfer_s": 0.2}

    _, row = summary(load(tmp_path, FACTOR), [run]).rows

    assert row[1] == "1 of 1"


def test_qemu_takes_its_configuration_from_the_settings(tmp_path):
    settings = (
        "streams: 2, compress: zstd, rate: 40MB/s, downtime: 5ms, policy: post-copy, "
        "workload: 'uniform:rate=1MB/s,set=8MiB'"
    )
    (case,) = load(tmp_path, f"fixed: {{qemu: linux, {settings}}}").cases

    config = qemu_config(case)

    assert config.parameters == {
        "max-bandwidth": 40_000_000,
        "downtime-limit": 5,
        "multifd-channels": 2,
        "multifd-compression": "zstd",
    }
    assert config.post_copy_after == 1
    assert config.on_linux


@pytest.mark.parametrize(
    ("guest", "pattern", "rate", "differs"),
    [
        ("minimal", "uniform", "1MB/s", False),
        ("linux", "uniform", "20MB/s", True),
        ("linux", "sweep", "20MB/s", False),
        ("minimal", "sweep", "1MB/s", True),
    ],
)
def test_guest_that_cannot_follow_the_workload_says_so(tmp_path, guest, pattern, rate, differs):
    text = f"fixed: {{qemu: {guest}, workload: '{pattern}:rate={rate},set=8MiB'}}"

    (case,) = load(tmp_path, text).cases

    assert bool(workload_difference(case)) is differs


@pytest.mark.parametrize(
    ("setting", "named"),
    [
        ("link: 1Gbit/s", "rate"),
        ("link_delay: 5ms", "no link_delay"),
        ("encrypt: true", "no encrypt"),
        ("verify: full", "no verify"),
        ("policy: clark", "post-copy"),
        ("compress: zstd", "streams"),
        ("workload: 'hotspot:rate=1MB/s,set=8MiB'", "sweep"),
        ("workload: 'sweep:rate=8MB/s'", "half"),
        ("memory: 1GiB, workload: 'uniform:rate=1MB/s,set=512MiB'", "256MiB"),
    ],
)
def test_setting_that_qemu_would_ignore_is_refused(tmp_path, setting, named):
    with pytest.raises(TopologyError, match=named):
        load(tmp_path, f"{FACTOR}fixed: {{{setting}}}")


@pytest.mark.parametrize(
    ("lab", "predict", "named"),
    [
        (OWN_LAB, True, "--predict"),
        (LabChoice(fabric="compose"), False, "--fabric loopback"),
        (LabChoice(api="http://127.0.0.1:1"), False, "--api"),
    ],
)
def test_qemu_is_compared_only_with_a_new_lab_on_this_machine(tmp_path, lab, predict, named):
    with pytest.raises(TopologyError, match=named):
        check_can_run(load(tmp_path, FACTOR), lab, predict=predict)


def test_every_built_in_experiment_with_qemu_is_valid():
    files = [file for file in BUILTIN.rglob("*.yaml") if "qemu:" in file.read_text()]

    assert files
    assert all(load_experiment(file).has_qemu for file in files)

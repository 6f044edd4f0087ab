from pathlib import Path

import pytest

from lab.bench.experiment.design import load_experiment
from lab.bench.experiment.labs import OWN_LAB
from lab.bench.experiment.report import draw_plot, gaps
from lab.bench.experiment.runner import check_can_run
from lab.common.errors import TopologyError
from lab.faults.live import LIVE_FAULTS
from tests.support.lab.experiment_design import load


@pytest.mark.parametrize(
    ("settings", "named"),
    [
        ("action: drian", "did you mean 'drain'"),
        ("action: drain, policy: clark", "cannot use policy"),
        ("action: kill, link: 1Gbit/s", "cannot use link"),
        ("action: kill, MigrationsPerNode: 2", "cannot use MigrationsPerNode"),
        ("action: kill node9", "node9"),
        ("action: kill rate=1Gbit/s", "does not take rate"),
        ("action: cut-network", "needs a network"),
        ("action: cut-network cvs", "cvs"),
        ("action: call-fails", "script"),
        ("action: pause-guest", "does not notice"),
        ("action: kill-guest, workload: idle", "no process"),
        ("vms: 0", "1 to 256"),
        ("vms: 2, reuse: true", "cannot use reuse"),
        ("redirected: true", "no disk"),
        ("disk: big", "big"),
        ("disk: 1000TiB", "2040GiB"),
        ("SameSubnetDelay: 500.5ms", "plain number"),
        ("clients: 1, workload: uniform", "service"),
        ("SameSubnetDelay: 1", "250 to 2000"),
        ("SameSubnetDelai: 500", "SameSubnetDelay"),
        ("SameSubnetDelay: 500, properties: {SameSubnetDelay: 600}", "twice"),
        ("networks: {cvs: {rate: 1Gbit/s}}", "cvs"),
        ("networks: {csv: {mtu: 9000}}", "rate, delay or loss"),
        ("networks: {all: {delay: 9s}}", "heartbeat"),
    ],
)
def test_unusable_setting_is_refused_with_its_line(tmp_path, settings, named):
    with pytest.raises(TopologyError, match=f"line 2: .*{named}"):
        load(tmp_path, f"about: x\nfixed: {{{settings}}}\n")


@pytest.mark.parametrize("value", ["500", "500ms", "0.5s"])
def test_time_of_a_property_may_have_a_unit(tmp_path, value):
    (case,) = load(tmp_path, f"fixed: {{SameSubnetDelay: {value}}}").cases

    assert case.settings.properties == {"SameSubnetDelay": 500}


def test_nested_setting_is_refused_with_its_own_line(tmp_path):
    with pytest.raises(TopologyError, match="line 4"):
        load(tmp_path, "fixed:\n  networks:\n    csv:\n      rate: fast\n")


def test_topology_without_a_volume_is_refused_for_disks(tmp_path):
    with pytest.raises(TopologyError, match="shared volume"):
        load(tmp_path, "topology: two-nodes\nfixed: {disk: 8MiB}")


def test_forecast_refuses_an_action(tmp_path):
    with pytest.raises(TopologyError, match="action"):
        check_can_run(load(tmp_path, "fixed: {action: drain}"), OWN_LAB, predict=True)


def test_every_live_fault_but_those_of_scripts_is_an_action(tmp_path):
    names = LIVE_FAULTS.keys() - {"call-fails", "reply-lost", "stays-down"}
    names -= {"pause-guest", "shift-clock", "kill-program"}  # the cluster does not notice them
    listed = ", ".join(names).replace("cut-network", "cut-network csv")

    experiment = load(tmp_path, f"factors: {{action: [{listed}]}}")

    assert {case.settings.action.fault for case in experiment.cases} == names


def test_lab_has_what_the_settings_need(tmp_path):
    fixed = "{action: drain, disk: 8MiB, MigrationsPerNode: 2, networks: {all: {rate: 8Mbit/s}}}"
    experiment = load(tmp_path, f"fixed: {fixed}\nfactors: {{networks.csv.rate: [off]}}")

    topology = experiment.topology_for(experiment.cases[0])

    assert topology.personality == "2012"
    assert topology.networks["storage"].rate == 10**6
    assert topology.networks["csv"].rate is None


def test_placeholder_of_a_released_file_does_not_become_a_setting(tmp_path):
    experiment = load(tmp_path, 'fixed: {rate: "{clients}MB/s"}\nfactors: {clients: [500]}')

    assert experiment.cases[0].cluster is None
    assert "only a placeholder" in experiment.warnings[0]


@pytest.mark.parametrize("setting", ["downtime: 50", "rate: 100", "delta: 64", "memory: 4096"])
def test_implausible_number_without_a_unit_is_refused(tmp_path, setting):
    with pytest.raises(TopologyError, match="invalid " + setting.partition(":")[0]):
        load(tmp_path, f"fixed: {{{setting}}}")


def test_short_downtime_needs_no_unit(tmp_path):
    (case,) = load(tmp_path, "fixed: {downtime: 0.05}").cases

    assert case.request.downtime == 0.05


@pytest.mark.parametrize(
    ("name", "result", "dashed"),
    [
        ("drain", "total_s", "link"),
        ("failover", "outage_s", "protocol"),
        ("clients", "client_wait_s", ""),
        ("disks", "disk_stall_s", ""),
    ],
)
def test_built_in_experiment_plots_its_main_result(name, result, dashed):
    experiment = load_experiment(Path("cluster", name))
    figures = {result: 2.0, "theory_s": 1.0, "bound_min_s": 1.0, "bound_max_s": 3.0}
    runs = [{"case": case.name, **figures} for case in experiment.cases]

    _, caption = draw_plot(experiment, runs, experiment.plots[0])

    assert experiment.main_result == result
    assert dashed in caption


def test_report_says_why_a_plotted_result_is_missing(tmp_path):
    experiment = load(tmp_path, "fixed: {action: kill}")

    (line,) = gaps(experiment, [{"outcome": "completed", "unobserved": "it was hidden"}])

    assert "it was hidden" in line


@pytest.mark.parametrize(
    ("settings", "cause"),
    [
        ("disk_in_use: all", "no disk"),
        ("disk: 8MiB, disk_in_use: 9MiB", "8MiB"),
        ("disk: 8MiB, disk_in_use: all, workload: database", "database"),
    ],
)
def test_disk_that_cannot_be_filled_is_refused(tmp_path, settings, cause):
    with pytest.raises(TopologyError, match=f"disk_in_use: .*{cause}"):
        load(tmp_path, f"fixed: {{{settings}}}")

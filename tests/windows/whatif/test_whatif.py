"""`hvlab whatif`: its answers, their scripts and its reports."""

import json
from datetime import date
from pathlib import Path

import pytest
from typer.testing import CliRunner

from cli.errors import EXIT_FAILED, EXIT_OK, UsageError
from lab.commands.program import program
from lab.topology.topology import load_topology, parse_topology
from lab.verify.checker.evidence import Evidence
from lab.verify.scenarios.execution import run_simulated
from lab.verify.scenarios.expectations import Verdict
from lab.verify.scenarios.script import parse
from lab.verify.scenarios.simulated.runner import SimScenarioRunner
from lab.verify.scenarios.simulated.settling import run_until_settled
from windows.whatif import report, summary
from windows.whatif.answers import Answer, answer_cases
from windows.whatif.cases import cases_of
from windows.whatif.page import render_html
from windows.whatif.remedies import Finding, Level

OFFICE = Path(__file__).parents[3] / "docs/examples/whatif/office.yaml"
SEEN = [Evidence(subject="web", examined=1, unit="spans")]
NETWORKS = "{lan: {subnet: 10.0.1.0/24, gateway: true}, csv: {subnet: 10.0.2.0/24}}"


def lab(vms, more="", nodes="{a: , b: , c: }", networks=NETWORKS):
    return parse_topology(f"name: lab\nnetworks: {networks}\nnodes: {nodes}\nvms: {vms}\n{more}")


def answer(topology, case, **options):
    (outcome,) = answer_cases(topology, "lab.yaml", cases_of(topology, [case]), **options)
    return outcome


def findings(outcome):
    return {(finding.level, finding.code, finding.vm) for finding in outcome.findings}


def whatif(*args):
    return CliRunner().invoke(program("whatif"), ["whatif", *map(str, args)])


def test_there_is_a_case_for_each_part_each_drain_and_each_pair_of_nodes():
    cases = cases_of(load_topology(OFFICE))

    assert [case.kind for case in cases[10:]] == ["link"] * 9 + ["maintenance"] * 6 + [
        "volume",
        "san",
    ]
    assert [case.name for case in cases[:10]] == [
        *("fail-HV1", "fail-HV2", "fail-HV3", "fail-management", "fail-cluster", "fail-iscsi"),
        *("fail-witness", "drain-HV1", "drain-HV2", "drain-HV3"),
    ]


@pytest.mark.parametrize(
    ("case", "expected"),
    [
        ("fail-HV1", {("fail", "no-memory", "sql01"), ("warning", "resiliency-wait", "web01")}),
        ("drain-HV2", {("fail", "no-iso", "app01")}),
        ("drain-HV3", set()),
        (
            "drain-HV3-fail-HV1",
            {
                ("fail", "no-memory", "sql01"),
                ("warning", "resiliency-wait", "web01"),
                ("warning", "resiliency-wait", "dc01"),
            },
        ),
    ],
)
def test_script_of_an_answer_passes_when_it_is_played(tmp_path, case, expected):
    topology = load_topology(OFFICE)
    (outcome,) = answer_cases(topology, str(OFFICE), cases_of(topology, [case]))
    (tmp_path / "script").write_text(outcome.script)
    played = run_simulated(tmp_path).result

    assert findings(outcome) == expected
    assert played.verdict is Verdict.PASS
    assert {vm: played.history.end.running_on[vm][0] for vm in outcome.moved_to} == outcome.moved_to


@pytest.mark.parametrize(
    ("case", "changes"),
    [
        ("fail-a", {"nodes": "{a: , b: }"}),
        ("fail-lan", {"networks": "{lan: {subnet: 10.0.1.0/24}}"}),
        ("fail-witness", {"more": "quorum: {mode: DiskOnly, witness: {disk: q}}"}),
    ],
)
def test_loss_of_quorum_fails_the_case_and_all_vms_stay_down(case, changes):
    outcome = answer(lab("{web: {memory: 1GiB, node: b}}", **changes), case)

    assert (outcome.verdict, outcome.has_quorum, outcome.stay_down) == (
        Verdict.FAIL,
        False,
        ["web"],
    )
    assert findings(outcome) == {("fail", "no-quorum", None)}


@pytest.mark.parametrize("case", ["fail-a", "drain-a"])
@pytest.mark.parametrize(
    ("keys", "code"),
    [("switch: dmz", "no-switch"), ("resource: {PossibleOwners: [a]}", "not-possible-owner")],
)
def test_vm_that_only_its_node_can_run_is_reported_with_the_obstacle(case, keys, code):
    topology = lab(
        f"{{web: {{memory: 1GiB, node: a, {keys}}}}}", "", "{a: {switches: [dmz]}, b: , c: }"
    )

    assert findings(answer(topology, case)) == {("fail", code, "web")}


def test_vms_that_are_configured_to_stay_down_are_only_warnings():
    vms = (
        "{x: {memory: 1GiB, node: a, ha: false}, y: {memory: 1GiB, node: a, group: {Priority: 0}}}"
    )
    outcome = answer(lab(vms, "personality: 2012"), "fail-a")

    assert (outcome.verdict, outcome.stay_down) == (Verdict.PASS, ["x", "y"])
    assert {finding.code for finding in outcome.findings} == {
        "not-highly-available",
        "no-auto-start",
    }


def test_idle_vm_without_a_path_to_its_volume_fails_the_case_though_it_runs():
    san = "san: {networks: [csv], luns: [{name: data, size: 1GiB, use: volume}]}"
    outcome = answer(lab("{web: {memory: 1GiB}}", san), "fail-csv")

    assert findings(outcome) == {("fail", "no-storage", "web")}


def test_guest_with_a_disk_workload_survives_a_harmless_failure():
    san = "san: {luns: [{name: data, size: 1GiB, use: volume}]}"
    outcome = answer(lab("{db: {memory: 1GiB, disk: 64MiB, workload: database}}", san), "fail-csv")

    assert (outcome.findings, outcome.down_s, outcome.stay_down) == ([], {}, [])


@pytest.mark.parametrize(("personality", "least_s"), [("2012r2", 10), ("2022", 260)])
def test_downtime_is_that_of_the_personality_and_can_fail_the_case(personality, least_s):
    topology = lab("{web: {memory: 1GiB, node: a}}", f"personality: {personality}")
    outcome = answer(topology, "fail-a", max_down_s=60)

    assert least_s <= outcome.down_s["web"] < least_s + 4
    assert (outcome.verdict is Verdict.FAIL) == (least_s > 60)


def test_sleeping_through_a_wait_saves_events_and_changes_no_outcome():
    topology = lab("{x: {memory: 3GiB, node: a}, y: {memory: 1GiB, node: a}}", "personality: 2022")

    def run(may_sleep):
        runner = SimScenarioRunner(parse("with topology lab\n1 kill a", topology=topology))
        runner.run_lines()
        assert run_until_settled(runner.cluster, may_sleep=may_sleep)
        ids = [row.value["id"] for row in runner.cluster.store.range("event/")]
        return (runner.snapshot(), ids), runner.now_s, runner.cluster.world.events

    (slept, slept_s, few), (exact, exact_s, many) = run(True), run(False)

    assert slept == exact
    assert abs(slept_s - exact_s) < 2
    assert few < many / 2


def test_names_stay_text_in_the_html_report():
    topology = lab(
        "{web: {memory: 1GiB, node: a, iso: 'C:\\<b>.iso'}}", "isos: {'C:\\<b>.iso': [a]}"
    )
    page = render_html(topology, [answer(topology, "drain-a")], date(2025, 1, 1))

    assert "&lt;b&gt;.iso" in page
    assert "<b>.iso" not in page


def test_command_exits_with_1_only_if_a_case_fails():
    passed = whatif(OFFICE, "--case", "drain-hv3")
    failed = whatif(OFFICE, "--case", "drain-HV3", "--case", "drain-HV1", "--json")
    data = json.loads(failed.stdout)

    assert (passed.exit_code, failed.exit_code) == (EXIT_OK, EXIT_FAILED)
    assert "Volumes never fill up: data." in passed.stdout
    assert [case["verdict"] for case in data["cases"]] == ["pass", "fail"]
    assert data["cases"][1]["findings"][0]["remedy"].startswith("Add memory")


def test_loss_of_storage_is_reported_but_fails_the_command_only_if_asked_for():
    others = ("node", "network", "drain", "link", "maintenance", "volume")
    usual = whatif(OFFICE, "--json", *(f"--skip={kind}" for kind in others))
    named = whatif(OFFICE, "--case", "fail-witness", "--case", "fail-san")
    data = json.loads(usual.stdout)

    assert (usual.exit_code, data["verdict"], named.exit_code) == (EXIT_OK, "pass", EXIT_FAILED)
    assert [(case["verdict"], case["informational"]) for case in data["cases"]] == [
        ("pass", False),
        ("fail", True),
    ]
    assert "the SAN fails" in data["summary"]


@pytest.mark.parametrize(
    ("args", "fragment"),
    [
        (["--case", "fail-HV9"], "expected one of fail-HV1"),
        (["--skip", "volumes"], "did you mean 'volume'"),
        (["--case", "fail-san", "--skip", "san"], "no case is left"),
        (["--script"], "one --case"),
        (["--max-down", "soon"], "invalid duration"),
    ],
)
def test_invalid_option_is_a_usage_error(args, fragment):
    error = whatif(OFFICE, *args).exception

    assert isinstance(error, UsageError)
    assert fragment in str(error)


def test_drain_ends_and_moves_the_others_if_no_node_has_the_version_of_a_vm():
    vms = "{old: {memory: 1GiB, node: a, version: '5.0'}, idle: {memory: 1GiB, node: a, start: no}}"
    outcome = answer(lab(vms, "personality: 2019", "{a: , b: {personality: 2022}}"), "drain-a")

    assert findings(outcome) == {("fail", "vm-version", "old")}


def test_large_cluster_tries_the_hardest_links_and_pairs_and_lists_the_others():
    vms = "{db: {memory: 2GiB, node: c, resource: {PossibleOwners: [c, d]}}}"
    topology = lab(vms, nodes="{a: {memory: 9GiB}, b: {memory: 8GiB}, c: , d: , e: }")

    assert [case.name for case in cases_of(topology, skipped=["node", "network", "drain"])] == [
        *("fail-link-c-lan", "fail-link-c-csv"),
        *("drain-a-fail-b", "drain-b-fail-a", "drain-c-fail-d", "drain-d-fail-c"),
    ]
    assert "Not tried: fail-link-a-lan" in " ".join(report.not_modelled(topology, []))
    assert cases_of(topology, ["drain-e-fail-a"])[0].faults == ["kill a"]


def test_limit_on_downtime_covers_a_vm_that_is_configured_to_stay_down():
    outcome = answer(lab("{x: {memory: 1GiB, node: a, ha: false}}"), "fail-a", max_down_s=600)

    assert findings(outcome) == {("fail", "not-highly-available", "x")}


@pytest.mark.parametrize(
    ("personality", "expected"), [("2012", {("fail", "no-clients", "web")}), ("2012r2", set())]
)
def test_vm_whose_node_loses_the_clients_fails_unless_it_moves(personality, expected):
    nodes = "{a: {switches: [out]}, b: {switches: [out]}, c: }"
    topology = lab(
        "{web: {memory: 1GiB, node: a, switch: out}}", f"personality: {personality}", nodes
    )

    assert findings(answer(topology, "fail-link-a-lan")) == expected


def test_lost_redundancy_is_a_warning():
    keys = "memory: 1GiB, group: {AntiAffinityClassNames: [dc]}"
    vms = f"{{x: {{node: a, {keys}}}, y: {{node: b, {keys}}}}}"
    topology = lab(vms, "migration_networks: {exclude: [lan]}", "{a: , b: }")

    assert findings(answer(topology, "fail-csv")) == {("warning", "no-migration-network", None)}
    assert findings(answer(topology, "drain-a")) == {("warning", "same-node", vm) for vm in "xy"}


def test_html_report_has_the_answer_and_its_chart_then_the_fixes_then_rarer_events(tmp_path):
    names = ("fail-volume-Volume1", "drain-HV3-fail-HV1", "drain-HV2", "fail-HV3")
    whatif(OFFICE, *(f"--case={name}" for name in names), "--html", tmp_path / "r")
    page = (tmp_path / "r").read_text()
    parts = (
        *("if HV2 is drained, 1 VM", "<th>If HV2 is drained", "Set-VMDvdDrive"),
        *("<th>If HV1 fails while HV3 is drained", "Set-VMMemory", "Keep backups"),
    )

    assert sorted(parts, key=page.index) == list(parts)
    assert not any(text in page for text in ("MiB", str(OFFICE.parent), str(tmp_path)))


@pytest.mark.parametrize(
    ("level", "tone"),
    [(None, "good"), (Level.WARNING, "warn"), (Level.INCONCLUSIVE, "unknown"), (Level.FAIL, "bad")],
)
def test_html_report_is_green_only_without_a_warning(level, tone):
    topology = lab("{web: {memory: 1GiB}}")
    found = [Finding("no-memory", "web", "It stays down.", level=level)] if level else []
    answers = [Answer(cases_of(topology)[0], "", True, examined=SEEN, findings=found)]

    page = render_html(topology, answers, date(2025, 1, 1))

    assert f'class="summary {tone}"' in page
    assert ("status good" in page) == (level is None)


def made_up_answers(topology, failing):
    failure = [Finding("no-memory", "web", "It stays down.")]
    return [
        Answer(
            case, "", True, examined=SEEN, findings=failure if case.name.startswith(failing) else []
        )
        for case in cases_of(topology)
    ]


def test_report_begins_with_what_the_cluster_survives_and_ends_with_rarer_events():
    topology = lab("{web: {memory: 1GiB}}", "personality: 2022\nquorum: {witness: {share: w}}")
    lines = list(report.text_lines(topology, made_up_answers(topology, "drain-a-fail")))
    text = "\n".join(lines)

    assert lines[0] == (
        "lab survives the loss of any one node, link, network or witness, and any drain."
    )
    assert "--skip maintenance --skip site" in lines[1]
    assert text.index("fail-link-c-csv") < text.index("drain-a-fail-b") < text.index("Add memory")


def test_summary_claims_no_kind_that_fails_or_that_was_only_sampled():
    topology = lab("{web: {memory: 1GiB}}", nodes="{a: , b: , c: , d: , e: }")
    headline = summary.headline(topology, made_up_answers(topology, "fail-a"))

    assert headline.startswith(
        "lab survives the loss of any one network, any drain, and the 2 link failures tried."
    )
    assert "--skip" not in headline


def test_name_stays_text_in_a_remedy():
    command = Finding("no-iso", "a'; $(b) {node}", "", node="n").command

    assert "-eq 'a''; $(b) {node}' |" in command


def test_answer_without_evidence_is_no_pass():
    assert Answer(cases_of(lab("{}"))[0], "", True).verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize(
    ("vms", "examined", "words"),
    [
        ("{}", 0, "No VM runs"),
        ("{web: {memory: 1GiB}, old: {memory: 1GiB, start: false}}", 1, "are off: old."),
    ],
)
def test_summary_names_what_was_not_checked(vms, examined, words):
    outcome = answer(lab(vms), "fail-a")

    assert outcome.to_json()["vms_examined"] == examined
    assert words in summary.headline(lab(vms), [outcome])

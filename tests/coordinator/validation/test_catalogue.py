"""Every validation test in the catalogue: the faults that it detects and its messages."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from coordinator.store.interface import pack
from coordinator.validation import results
from coordinator.validation.catalogue import TESTS
from coordinator.validation.disk_tests import Phase
from coordinator.validation.facts import Facts, NodeFacts
from coordinator.validation.findings import Category, Finding, Verdict
from protocol.disks import DiskContent
from protocol.installation import DEFAULT_INSTALLATION, Edition
from protocol.messages.validations import DiskTestOp, DiskTestOutcome, Topic
from protocol.names import Endpoint
from protocol.processors import PROCESSORS
from protocol.windows.personalities import Personality
from tests.coordinator.validation.builders import (
    CSV,
    MGMT,
    NETWORKS,
    ONE,
    TWO,
    disks,
    facts,
    found,
    listing,
    look,
)

Spoil = Callable[[Facts], None]


def ways(known: Facts, place: int, network: str, **fields: object) -> None:
    """Change the probe results from one node to its peers on `network`."""
    node_facts = known.nodes[place]
    node_facts.paths = tuple(
        replace(way, **fields)  # type: ignore[arg-type]
        if way.node != node_facts.name and way.network == way.peer_network == network
        else way
        for way in node_facts.paths
    )


def itself(known: Facts, **fields: object) -> None:
    node_facts = known.nodes[0]
    node_facts.paths = tuple(
        replace(way, **fields) if way.node == node_facts.name else way  # type: ignore[arg-type]
        for way in node_facts.paths
    )


def trial(
    known: Facts, part: Phase, operation: DiskTestOp, said: DiskTestOutcome, **fields: object
) -> None:
    """Change the outcome of every matching operation on the first disk."""
    known.disk_results = [
        replace(done, test_result=replace(done.test_result, outcome=said, **fields))  # type: ignore[arg-type]
        if (done.phase, done.operation.kind, done.test_result.disk) == (part, operation, ONE)
        else done
        for done in known.disk_results
    ]


def address(known: Facts, place: int, *addresses: tuple[str, str]) -> None:
    known.nodes[place].endpoint = Endpoint(addresses, 3343, 6600)  # type: ignore[arg-type]


def slow(known: Facts, seconds: float) -> None:
    known.disk_results = [
        replace(d, test_result=replace(d.test_result, write_s=seconds)) for d in known.disk_results
    ]


def mixed(known: Facts) -> None:
    for place, node_facts in enumerate(known.nodes):
        node_facts.processor = PROCESSORS[("Xeon 5500", "Opteron 2300")[place]]


def newer(known: Facts) -> None:
    known.nodes[1].processor = PROCESSORS["Xeon E5-2600"]


def other_data(known: Facts) -> None:
    moves = [
        d for d in known.disk_results if (d.phase, d.test_result.disk) == (Phase.FAILOVER, ONE)
    ]
    last = next(d for d in reversed(moves) if d.test_result.digest)
    known.disk_results[known.disk_results.index(last)] = replace(
        last, test_result=replace(last.test_result, digest=b"x")
    )


def set_up(**fields: object) -> Spoil:
    """Return a fault that changes the second node's installation."""
    return lambda known: setattr(
        known.nodes[1],
        "installation",
        replace(DEFAULT_INSTALLATION, **fields),  # type: ignore[arg-type]
    )


def lists(topic: Topic, *row: str) -> Spoil:
    return lambda known: listing(known.nodes[1], topic, row)


def sees(**fields: object) -> Spoil:
    return lambda known: disks(known.nodes[1], look(ONE, **fields), look(TWO))


SPOILED: list[tuple[str, Spoil, Verdict, str]] = [
    (
        *("Validate Cluster Network Configuration", lambda f: address(f, 0, (MGMT, "10.9.9.1"))),
        *(Verdict.FAILED, "node1 has the address 10.9.9.1 on network mgmt"),
    ),
    (
        *("Validate Cluster Network Configuration", lambda f: address(f, 0, (MGMT, "10.0.1.1"))),
        *(Verdict.WARNING, "Network csv has no adapter on node1"),
    ),
    (
        "Validate Cluster Network Configuration",
        lists(Topic.INTERFACES, MGMT, "10.0.1.2/24", "eth0", "9000"),
        *(Verdict.WARNING, "have different MTUs: 1500, 9000"),
    ),
    (
        "Validate Cluster Network Configuration",
        lambda f: setattr(f, "networks", tuple(replace(n, role=0) for n in NETWORKS)),
        *(Verdict.FAILED, "No network is enabled for cluster use"),
    ),
    (
        "Validate IP Configuration",
        lambda f: address(f, 0, (MGMT, "10.0.1.2"), (CSV, "10.0.2.1")),
        *(Verdict.FAILED, "10.0.1.2 is assigned 2 times"),
    ),
    (
        *("Validate IP Configuration", lambda f: address(f, 0, (MGMT, "10.0.1.1"))),
        *(Verdict.WARNING, "node1 has only one adapter"),
    ),
    (
        "Validate IP Configuration",
        lambda f: listing(
            f.nodes[0],
            Topic.INTERFACES,
            (MGMT, "10.0.1.1/16", "eth0", ""),
            (CSV, "10.0.2.1/16", "eth1", ""),
        ),
        *(Verdict.WARNING, "node1 has csv, mgmt in the same subnet, 10.0.0.0/16"),
    ),
    (
        *("Validate Network Communication", lambda f: ways(f, 0, CSV, received=0)),
        *(Verdict.FAILED, "node1 could not reach node2 within 2 s"),
    ),
    (
        *("Validate Network Communication", lambda f: ways(f, 0, CSV, received=8)),
        *(Verdict.WARNING, "2 of 10 datagrams from node1 were lost"),
    ),
    (
        *("Validate Network Communication", lambda f: ways(f, 0, CSV, delay_s=1.5)),
        *(Verdict.WARNING, "a round trip takes 1500 ms"),
    ),
    (
        "Validate Network Communication",
        lambda f: setattr(f, "networks", (NETWORKS[0], replace(NETWORKS[1], role=0))),
        *(Verdict.WARNING, "only over network mgmt"),
    ),
    (
        "Validate Windows Firewall Configuration",
        lambda f: ways(f, 0, CSV, closed_ports=("migrations at 10.0.2.2 TCP port 6600: refused",)),
        *(Verdict.FAILED, "node1 reaches node2, but not migrations at 10.0.2.2"),
    ),
    (
        *("Validate Required Services", lambda f: itself(f, received=0)),
        *(Verdict.FAILED, "node1 does not receive its own heartbeats on mgmt, csv"),
    ),
    (
        *("Validate Required Services", lambda f: itself(f, closed_ports=("volumes",))),
        *(Verdict.FAILED, "node1 does not serve volumes"),
    ),
    (
        *("Validate Required Services", set_up(clustering=False)),
        *(Verdict.FAILED, "feature is not installed on node node2: install it with hvlab sconfig"),
    ),
    (
        *("Validate Operating System Installation Option", set_up(edition=Edition.ENTERPRISE)),
        *(Verdict.FAILED, "full: node2; Server Core: node1"),
    ),
    (
        *("Validate File System", sees(content=DiskContent.DAMAGED)),
        *(Verdict.FAILED, "Disk 1 holds a volume that cannot be mounted"),
    ),
    (
        *("Validate Microsoft MPIO-based disks", sees(paths_up=1)),
        *(Verdict.WARNING, "node2 reaches disk 1 over 1 of 2 paths"),
    ),
    (
        *("Validate Microsoft MPIO-based disks", sees(paths=1, paths_up=1)),
        *(Verdict.WARNING, "numbers of paths to disk 1: node1 2, node2 1"),
    ),
    (
        *("Validate SCSI device Vital Product Data (VPD)", sees(serial="other")),
        *(Verdict.FAILED, "different serial numbers to different nodes: SN6001, other"),
    ),
    (
        "Validate SCSI device Vital Product Data (VPD)",
        lambda f: [disks(n, look(ONE, serial="A"), look(TWO, serial="A")) for n in f.nodes],  # type: ignore[return-value,func-returns-value]
        *(Verdict.FAILED, "Disks 1, 2 have the same serial number, A"),
    ),
    (
        *("Validate Disk Access Latency", lambda f: slow(f, 0.2)),
        *(Verdict.WARNING, "Disk 1 took 200 ms to respond to node node1"),
    ),
    (
        *("Validate Disk Access Latency", lambda f: slow(f, 2.0)),
        *(Verdict.FAILED, "Disk 1 took 2000 ms to respond to node node1"),
    ),
    (
        "Validate SCSI-3 Persistent Reservation",
        lambda f: trial(
            f,
            Phase.RESERVATION,
            DiskTestOp.RESERVE,
            DiskTestOutcome.FAILED,
            reason="No such thing.",
        ),
        *(Verdict.FAILED, "node1 could not reserve disk 1: No such thing."),
    ),
    (
        "Validate SCSI-3 Persistent Reservation",
        lambda f: trial(f, Phase.RESERVATION, DiskTestOp.REWRITE, DiskTestOutcome.DONE),
        *(
            Verdict.FAILED,
            "node2 was able to write to disk 1 although another node had reserved it",
        ),
    ),
    (
        "Validate Disk Arbitration",
        lambda f: trial(f, Phase.ARBITRATION, DiskTestOp.RESERVE, DiskTestOutcome.DONE),
        *(
            Verdict.FAILED,
            "node2 was able to reserve disk 1 although another node had reserved it",
        ),
    ),
    (
        "Validate Disk Failover",
        lambda f: trial(f, Phase.FAILOVER, DiskTestOp.PREEMPT, DiskTestOutcome.CONFLICT),
        *(Verdict.FAILED, "node2 could not take over disk 1"),
    ),
    (
        *("Validate Disk Failover", other_data),
        *(Verdict.FAILED, "Disk 1 does not return the same data to all nodes"),
    ),
    (
        "Validate Simultaneous Failover",
        lambda f: trial(f, Phase.FAILOVER, DiskTestOp.PREEMPT, DiskTestOutcome.CONFLICT),
        *(Verdict.FAILED, "node2 could not take over disk 1"),
    ),
    (
        "Validate Multiple Arbitration",
        lambda f: trial(f, Phase.CONTEST, DiskTestOp.RESERVE, DiskTestOutcome.DONE),
        *(Verdict.FAILED, "Disk 1 was acquired by node1, node2; expected exactly one node"),
    ),
    (
        "Validate Multiple Arbitration",
        lambda f: trial(f, Phase.RESERVATION, DiskTestOp.RESERVE, DiskTestOutcome.FAILED),
        *(Verdict.CANCELED, "Validate SCSI-3 Persistent Reservation, which failed"),
    ),
    (
        *("Validate All Drivers Signed", lists(Topic.DRIVERS, "odd", "Live", "OE")),
        *(Verdict.WARNING, "node2 has unsigned drivers: odd"),
    ),
    (
        *("Validate Cluster Service and Driver Settings",),
        lists(Topic.SERVICES, "dirty pages", "software"),
        *(Verdict.WARNING, "dirty pages is software on node node2 and map on node node1"),
    ),
    (
        *("Validate Memory Dump Settings", lists(Topic.DUMPS, "restart pending", "yes")),
        *(Verdict.WARNING, "node2 has a restart pending"),
    ),
    (
        *("Validate Same Processor Architecture", lists(Topic.MACHINE, "architecture", "aarch64")),
        *(Verdict.FAILED, "architecture is aarch64 on node node2 and x86_64 on node node1"),
    ),
    (
        *("Validate Same Processor Architecture", mixed),
        *(Verdict.WARNING, "cannot migrate between vendors"),
    ),
    (
        *("Validate Same Processor Architecture", newer),
        *(Verdict.WARNING, "needs processor compatibility"),
    ),
    (
        *("Validate Service Pack Levels", lists(Topic.SYSTEM, "kernel", "6.2")),
        *(Verdict.WARNING, "kernel is 6.2 on node node2 and 6.1 on node node1"),
    ),
    (
        *("Validate Software Update Levels", lists(Topic.SOFTWARE, "hvlab", "0.1.0")),
        *(Verdict.WARNING, "numpy is missing on node node2 and 2 on node node1"),
    ),
]


@pytest.mark.parametrize(("name", "spoil", "verdict", "message"), SPOILED)
def test_each_fault_gives_expected_verdict_and_message(
    name: str, spoil: Spoil, verdict: Verdict, message: str
) -> None:
    known = facts()
    assert found(name, known).verdict in (Verdict.SUCCESS, Verdict.NOT_APPLICABLE)

    spoil(known)

    result = found(name, known)
    assert result.verdict is verdict
    assert message in " ".join(line.text for line in result.lines if line.verdict is verdict)


@pytest.mark.parametrize("test", TESTS, ids=lambda test: test.name)
def test_healthy_nodes_pass_every_test(test: object) -> None:
    assert found(test.name, facts(3)).verdict in (Verdict.SUCCESS, Verdict.NOT_APPLICABLE)  # type: ignore[attr-defined]


def test_hyper_v_server_and_server_core_may_be_mixed() -> None:
    known = facts()
    set_up(edition=Edition.DATACENTER_CORE)(known)

    result = found("Validate Operating System Installation Option", known)

    assert result.verdict is Verdict.SUCCESS
    assert result.tables[0].rows == (
        ("node1", "Hyper-V Server 2008 R2"),
        ("node2", "Windows Server 2008 R2 Datacenter (Server Core)"),
    )


@pytest.mark.parametrize(
    ("newer", "verdict"), [("2019", Verdict.WARNING), ("2022", Verdict.FAILED)]
)
def test_consecutive_releases_are_a_warning_and_others_fail(newer: str, verdict: Verdict) -> None:
    known = facts()
    known.nodes[0].personality, known.nodes[1].personality = Personality.V2016, Personality(newer)

    assert found("Validate Service Pack Levels", known).verdict is verdict


def test_every_applicable_node_validation_has_a_fault_case() -> None:
    judged = {test.name for test in TESTS if test.name.startswith("Validate")}
    about_clusters = {test.name for test in TESTS if test.category is Category.CLUSTER}
    never = {name for name in judged if found(name, facts()).verdict is Verdict.NOT_APPLICABLE}

    assert judged - about_clusters - never == {name for name, *_ in SPOILED}


def test_unmeasured_node_fails_node_test() -> None:
    known = facts(3)
    known.nodes[2].error = "it did not respond in time."

    result = found("Validate Software Update Levels", known)

    assert result.verdict is Verdict.FAILED
    assert result.lines[0].text == "Node node3 was not tested: it did not respond in time."


@pytest.mark.parametrize(
    ("spoil", "why"),
    [
        (lambda f: f.in_use.update({ONE: "Cluster Disk 1 (Witness)"}), "it is Cluster Disk 1"),
        (lambda f: disks(f.nodes[1], look(TWO)), "node2 cannot see it"),
        (sees(keys=2), "it has registered keys"),
        (sees(content=DiskContent.FOREIGN), "it holds data that hvlab did not write"),
        (sees(reason="No path."), "node2 reports: No path."),
    ],
)
def test_disk_that_may_be_in_use_is_skipped_with_reason(spoil: Spoil, why: str) -> None:
    known = facts()
    spoil(known)

    result = found("List Potential Cluster Disks", known)

    assert [row for table in result.tables for row in table.rows] == [(TWO, "2")]
    assert any(f"Disk 1 was skipped: {why}" in line.text for line in result.lines)


def test_multi_node_tests_are_not_applicable_to_single_node() -> None:
    known = facts(1)

    for name in ("Validate Network Communication", "Validate Disk Failover"):
        assert found(name, known).verdict is Verdict.NOT_APPLICABLE
    assert found("Validate SCSI-3 Persistent Reservation", known).verdict is Verdict.SUCCESS


def test_storage_tests_are_not_applicable_without_disks() -> None:
    known = facts()
    for node_facts in known.nodes:
        disks(node_facts)

    verdicts = {
        found(test.name, known).verdict for test in TESTS if test.category is Category.STORAGE
    }

    assert verdicts == {Verdict.NOT_APPLICABLE}


def test_nodes_with_identical_inventory_share_a_table() -> None:
    known = facts(3)
    listing(known.nodes[2], Topic.SOFTWARE, ("hvlab", "0.2.0"))

    result = found("List Software Updates", known)

    assert [table.title for table in result.tables] == ["node1, node2", "node3"]


ODD: tuple[tuple[str, ...], ...] = (
    (),
    ("x",),
    (MGMT, "10.0.1.1/99", "", ""),
    ("a", "/", "b", "c", "d"),
)


@pytest.mark.parametrize("topic", Topic)
def test_malformed_inventory_rows_crash_no_test(topic: Topic) -> None:
    known = facts()
    listing(known.nodes[0], topic, *ODD)

    assert all(isinstance(test.evaluate(known).verdict, Verdict) for test in TESTS)


def test_clustered_disk_is_named_by_its_number_and_its_name():
    known = facts()
    known.disk_names = {ONE: "Cluster Disk 2"}

    assert known.label(ONE) == "1 (Cluster Disk 2)"
    assert known.label(TWO) == "2"


def test_success_line_without_evidence_is_no_success() -> None:
    finding = Finding()
    finding.ok("All is well.")

    assert finding.verdict is Verdict.NOT_APPLICABLE


def test_nodes_that_measured_nothing_pass_only_what_the_coordinator_knows() -> None:
    known = Facts((NodeFacts("node1"), NodeFacts("node2")))

    passed = [test.name for test in TESTS if test.evaluate(known).verdict is Verdict.SUCCESS]

    assert passed == ["Validate Operating System Installation Option"]


def test_disk_tests_do_not_pass_if_every_disk_is_in_use() -> None:
    known = facts()
    known.in_use = dict.fromkeys((ONE, TWO), "a shared volume")
    tested = {test.name: results.result_data(test, test.evaluate(known), 0, 1) for test in TESTS}

    row = results.final_row({}, "Completed", tested, 1.0, has_cluster=False)

    assert tested["Validate Disk Failover"]["result"] == "Not Applicable"
    assert any("Validate Disk Failover" in line for line in row["not_checked"])
    assert "not checked" in row["message"]


def test_firewall_is_not_checked_towards_a_node_that_was_not_reached() -> None:
    known = facts(3)
    known.nodes[0].paths = tuple(path for path in known.nodes[0].paths if path.node != "node3")

    (line,) = found("Validate Windows Firewall Configuration", known).lines

    assert line.verdict is Verdict.NOT_APPLICABLE
    assert "node3" in line.text


@pytest.mark.parametrize(
    ("disk_names", "verdict"), [({ONE: "Cluster Disk 1"}, Verdict.FAILED), ({}, Verdict.WARNING)]
)
def test_disk_that_no_node_reaches_fails_if_the_cluster_uses_it(disk_names, verdict):
    known = facts()
    known.disk_names = disk_names
    for node in known.nodes:
        node.inventory = replace(node.inventory, disks=(look(ONE, paths_up=0),))

    assert found("Validate Microsoft MPIO-based disks", known).verdict is verdict


def test_longest_possible_lines_are_cut_to_fit_a_row_and_keep_the_failures():
    finding = Finding()
    for _ in range(results.LINES_MAX - 1):
        finding.warn("x" * 5000)
    finding.fail("the failure")
    tested = {test.name: results.result_data(test, finding, 0.0, 0.0) for test in TESTS}

    tests = results.final_row({}, "Completed", tested, 1.0)["tests"]

    assert len(pack({"tests": tests})) <= results.BYTES_MAX
    assert {test["lines"][0]["text"] for test in tests} == {"the failure"}

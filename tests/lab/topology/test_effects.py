"""The effects of the settings that no test of their own subject observes. See effects.yaml."""

from dataclasses import replace
from pathlib import Path

import pytest

from coordinator.groups.health import Limits, Phase, Sample, evaluate
from coordinator.groups.restarting import Remedy, decide_remedy
from coordinator.history.retention import DAY_S, event_retention
from coordinator.migration.migrate_request import MigrateVm
from coordinator.networks.switch_plans import SetSwitch
from coordinator.properties import SetProperties, SetProperty
from coordinator.status.adapters import node_switches_data
from coordinator.storage.vm.moves import MoveVmStorage
from coordinator.store.group_rows import MACHINE, ResourceRow
from coordinator.vms.guest_services import with_node_settings
from coordinator.vms.host_settings import SetHostSettings
from lab.deploy.launch import Programs
from lab.deploy.provisioning import cluster_request
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.loopback.fabric import lay_out
from lab.net.relay.faults import NetworkPath
from lab.net.relay.network import NetworkModel
from lab.topology.topology import parse_topology
from lab.verify.simulation.cuts import cut_between, isolate
from lab.verify.simulation.topology.cluster import TopologyCluster
from protocol.messages import Migrate, MoveStorage
from protocol.names import LinuxGuest, Verify
from protocol.vm_settings.table import StoredSettings
from tests.coordinator.driver import formed
from tests.coordinator.migration.clusters import with_volumes
from tests.coordinator.operating import accepted, add_vm
from tests.support.provisioning import provisioned

MIB = 2**20
LAB = """
name: office
personality: 2022
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true, display_name: Clients}
  csv: {subnet: 10.0.3.0/24, metric: 900}
  fast: {subnet: 10.0.4.0/24}
  iscsi: {subnet: 10.0.8.0/24, role: None}
migration_networks: {order: [csv], exclude: [lan]}
sites: {east: }
quorum: {mode: NodeAndFileShareMajority, witness: {share: vote}}
san:
  luns:
    - {name: one, size: 1GiB, use: volume, folder: Data}
    - {name: two, size: 2GiB, use: volume}
nodes:
  a: {memory: 2GiB, memory_reserve_mb: 512, weight: 0, site: east, networks: [lan, csv, iscsi]}
  b: {networks: {lan: {address: 10.0.1.77}, csv: , fast: , iscsi: }, processor: Xeon 5600,
    switches: [outer]}
  c: {personality: 2025}
vhds: {Data/base.vhd: {size: 4MiB, kind: dynamic}}
vms:
  loose: {memory: 64MiB, node: c, ha: false, start: false}
  sql:
    memory: 128MiB
    node: b
    volume: Data
    parents: [Data/base.vhd]
    disk: 1MiB
    disk_kind: dynamic
    disks: [{size: 2MiB, kind: dynamic, volume: Volume1}]
    adapters: [{name: front, switch: outer, static_mac: 00-15-5D-0A-0B-0C}]
    processor_demand: 40
    network_demand: 1000
"""
PAIR = "name: lab\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {a: , b: , c: }\n"


@pytest.fixture(scope="module")
def facts():
    return provisioned(LAB, lambda _, provisioner: provisioner.provision())


def named(rows):
    return {row["name"]: row for row in rows}


def test_networks_and_sites(facts):
    networks = named(facts["networks"])
    addresses = {nic["node"]: nic["address"] for nic in networks["lan"]["interfaces"]}

    assert named(facts["cluster/properties"])["Name"]["value"] == "office"
    assert networks["lan"]["display_name"] == "Clients"
    assert [network["role"] for network in networks.values()] == [3, 1, 1, 0]
    assert [name for name, network in networks.items() if network["csv"]] == ["csv"]
    assert addresses == {"a": "10.0.1.1", "b": "10.0.1.77", "c": "10.0.1.2"}
    assert [nic["node"] for nic in networks["fast"]["interfaces"]] == ["b", "c"]
    assert facts["migration-networks"]["effective"] == ["csv", "fast"]
    assert facts["sites"]["sites"] == {"a": "east"}


def test_quorum(facts):
    quorum = facts["quorum"]

    assert [node["votes"] for node in quorum["nodes"]] == [0, 1, 1]
    assert quorum["witness"]["name"] == "vote"
    assert quorum["votes"] == 3


def test_storage(facts):
    sizes = {volume["name"]: volume["size_bytes"] for volume in facts["volumes"]}
    child, first, second = named(facts["vms"])["sql"]["disks"]
    base = next(vhd for vhd in facts["vhds"] if vhd["path"] == "base.vhd")

    assert sizes == {"Data": 1024 * MIB, "Volume1": 2048 * MIB}
    assert base["kind"] == "dynamic"
    assert child["parent_full_path"] == base["full_path"]
    assert [disk["size_bytes"] for disk in (child, first, second)] == [4 * MIB, MIB, 2 * MIB]
    assert [disk["volume"] for disk in (first, second)] == ["Data", "Volume1"]
    assert [disk["kind"] for disk in (first, second)] == ["dynamic", "dynamic"]


def test_nodes(facts):
    nodes = named(facts["nodes"])

    assert nodes["a"]["memory_free_bytes"] == 1536 * MIB
    assert [node["release"]["title"] for node in nodes.values()] == ["2022", "2022", "2025"]
    assert named(facts["vms"])["sql"]["processor"]["name"] == "Xeon 5600"


def test_vms(facts):
    vms = named(facts["vms"])
    (adapter,) = vms["sql"]["adapters"]

    assert [vm["state"] for vm in vms.values()] == ["Offline", "Online"]
    assert "loose" not in named(facts["groups"])
    assert named(facts["nodes"])["b"]["memory_free_bytes"] == (4096 - 128) * MIB
    assert adapter["name"] == "front"
    assert adapter["mac"] == "00155D0A0B0C"
    assert vms["sql"]["sent_bytes_per_s"] == 1000
    assert vms["sql"]["busy_processors"] == 0.4


def started(more):
    cluster = TopologyCluster(0, parse_topology(PAIR + more))
    cluster.start()
    return cluster


@pytest.mark.parametrize(
    ("more", "state"),
    [
        ("", "Down"),
        ("timing: {delay: 4s}", "Up"),
        ("timing: {threshold: 20}", "Up"),
        ("properties: {SameSubnetDelay: 2000, SameSubnetThreshold: 10}", "Up"),
    ],
)
def test_lease_follows_the_timing(more, state):
    cluster = started(more)

    isolate(cluster, "c").inject()
    cluster.run(8.0)

    assert cluster.core.snapshot().node("c")["state"] == state


def test_nodes_with_fast_clocks_give_a_peer_up_earlier():
    def seconds_until_down(rate):
        nodes = ", ".join(f"{name}: {{clock: {rate}}}" for name in "abc")
        text = PAIR.replace("a: , b: , c: ", nodes) + "timing: {delay: 2s, threshold: 100}"
        cluster = TopologyCluster(0, parse_topology(text))
        cluster.start()
        cluster.run(220.0)  # the links of new members count as up for one heartbeat window
        for peer in "ab":
            cut_between(cluster, "c", peer).inject()
        for second in range(300):
            cluster.run(1.0)
            if len(cluster.core.snapshot().view["members"]) == 2:
                return second
        return None

    assert seconds_until_down(0.99) - seconds_until_down(1.01) >= 3


@pytest.mark.parametrize(("delay_s", "running"), [(5, 1), (300, 0)])
def test_cold_start_waits_for_a_preferred_owner_as_long_as_it_is_told(delay_s, running):
    world = formed()
    add_vm(world, "vm", PreferredOwners=["c"])
    accepted(world, SetProperty("ClusterGroupWaitDelay", delay_s))
    world.die("a", "b", "c")
    for name in "abc":
        world[name].restart()
        world[name].reachable = set()
    world.after(20)

    world["a"].reachable = {"b"}
    world["b"].reachable = {"a"}
    world.connect("a", "b")
    world.after(60)

    assert sum(map(len, world.running().values())) == running


@pytest.mark.parametrize(("opening_s", "pruning_s", "members"), [(5, 5, 2), (90, 5, 3), (5, 90, 3)])
def test_regroup_takes_as_long_as_its_timeouts(opening_s, pruning_s, members):
    world = formed()
    settings = {
        "ClusSvcRegroupOpeningTimeout": opening_s,
        "ClusSvcRegroupPruningTimeout": pruning_s,
    }
    accepted(world, SetProperties(tuple(settings.items())))

    world["a"].reachable = {"b"}
    world["c"].reachable = {"b"}
    world.after(40)

    assert len(world.row("view")["members"]) == members


@pytest.mark.parametrize("is_on", [0, 1])
def test_memory_check_is_ordered_from_the_source(is_on):
    world = formed()
    add_vm(world, "vm")
    accepted(world, SetProperty("MigrationMemoryCheck", is_on))

    accepted(world, MigrateVm("vm", "b", "2008r2", Verify.OFF), 1)

    assert world.sent(Migrate)[-1].message.checks_memory == is_on


@pytest.mark.parametrize("is_on", [False, True])
def test_time_synchronization_is_ordered_from_the_node(is_on):
    world = formed()
    add_vm(world, "vm")
    vm = replace(world.core.state.cache.vms["vm"], settings=StoredSettings(time_sync_service=is_on))

    assert with_node_settings(replace(vm.spec, guest=LinuxGuest()), vm).syncs_time == is_on


@pytest.mark.parametrize(("is_shared", "adapters"), [(True, ["outer"]), (False, [])])
def test_node_has_an_adapter_only_on_a_shared_switch(is_shared, adapters):
    world = formed()

    accepted(world, SetSwitch("a", None, (("name", "outer"), ("allow_management_os", is_shared))))

    switch = named(node_switches_data(world.core.state, "a"))["outer"]
    assert [adapter["name"] for adapter in switch["host_adapters"]] == adapters


def test_periods_of_restarts_and_failovers():
    world = formed()
    add_vm(world, "vm")
    usual = world.core.state.cache.group("vm")
    restarted = replace(usual, machine=replace(usual.machine, restarts=1), failovers=2)
    short_restarts = replace(restarted.machine, settings=(("RestartPeriod", 1000),))

    def remedy(group, steady):
        return decide_remedy(group, MACHINE, True, 3, steady).remedy

    assert remedy(restarted, 60.0) is Remedy.STAY_FAILED
    assert remedy(replace(restarted, machine=short_restarts), 60.0) is Remedy.RESTART
    assert remedy(replace(restarted, settings=(("FailoverPeriod", 0),)), 60.0) is Remedy.FAIL_OVER


@pytest.mark.parametrize(
    ("name", "phase"),
    [
        ("LooksAlivePollInterval", Phase.ONLINE),
        ("PendingTimeout", Phase.STARTING),
        ("DeadlockTimeout", Phase.STOPPING),
    ],
)
@pytest.mark.parametrize(("limit_ms", "fails"), [(2000, True), (4000, False)])
def test_vm_that_is_not_reported_fails_after_its_limit(name, phase, limit_ms, fails):
    limits = Limits.from_resource(ResourceRow(((name, limit_ms),)))
    sample = Sample("a-1", 1, phase, reported_at=0.0, report=None, may_stall=False)
    history, _ = evaluate(None, sample, limits, 0.0)

    _, finding = evaluate(history, replace(sample, reported_at=3.0), limits, 3.0)

    assert (finding is not None) == fails


@pytest.mark.parametrize(("days", "is_expired"), [(1, True), (3, False)])
def test_event_expires_after_its_days(days, is_expired):
    world = formed()

    accepted(world, SetProperty("EventRetentionDays", days))

    assert event_retention(world.core.state.cache).is_expired(0, 2 * DAY_S) == is_expired


@pytest.mark.parametrize("limit", [1, 3])
def test_node_moves_the_storage_of_as_many_vms_as_it_may(limit):
    world = with_volumes("2012")
    for node in "abc":
        accepted(world, SetHostSettings(node, {"storage_migrations_max": limit}), 0)

    for name in ("vm1", "vm2", "vm3"):
        add_vm(world, name, shared=True)
        accepted(world, MoveVmStorage(name, "Volume2"), 1)

    assert len({action.message.vm for action in world.sent(MoveStorage)}) == limit


def arrivals_s(topology, sender, receiver):
    """Send 100 packets of 1 kB at once through the relay's links, and return when they arrive."""
    links = NetworkModel(topology)
    for _ in range(100):
        links.offer(NetworkPath("lan", sender, receiver), bytes(1000), receiver, 0.0)
    return [delivery.at_s for _, _, delivery in links.deliver(10.0)]


@pytest.mark.parametrize(
    "keys",
    [
        "nodes: {a: {networks: {lan: {LINK}}}, b: }",
        "nodes: {a: {site: far}, b: }\nsites: {far: {wan: {LINK}}}",
    ],
    ids=["nic", "wan"],
)
def test_nic_and_wan_shape_their_packets(keys):
    def through(link):
        text = "name: lab\nnetworks: {lan: {subnet: 10.0.1.0/24}}\n" + keys.replace("LINK", link)
        return arrivals_s(parse_topology(text), "a", "b")

    assert through("delay: 30ms") == pytest.approx([0.03] * 100)
    assert 0.04 < max(through("delay: 30ms, jitter: 20ms")) <= 0.05
    assert 30 < len(through("loss: 50%")) < 70
    assert through("rate: 1MB/s")[9] == pytest.approx(0.01, rel=0.2)


@pytest.mark.parametrize(
    ("host", "keys"),
    [
        ("coordinator", "coordinator: {networks: [lan], site: far}"),
        ("c1", "coordinators: {c1: {networks: [lan], site: far}}"),
        ("san", "san: {networks: [lan], site: far, luns: [{name: d, size: 1GiB}]}"),
    ],
)
def test_programs_are_on_their_networks_and_sites(host, keys):
    networks = "{lan: {subnet: 10.0.1.0/24}, csv: {subnet: 10.0.2.0/24}}"
    sites = "{far: {wan: {delay: 5ms}}}"
    topology = parse_topology(
        f"name: lab\nnetworks: {networks}\nnodes: {{a: }}\nsites: {sites}\n{keys}"
    )

    assert host not in lay_out(topology, 10, DEFAULT_PORTS).hosts_on("csv")
    assert arrivals_s(topology, host, "a") == pytest.approx([0.005] * 100)


def test_programs_get_the_accelerator():
    topology = parse_topology(f"{PAIR}accelerator: kvm")

    argv = Programs().agent_argv(topology, lay_out(topology, 10, DEFAULT_PORTS), "a", Path(), [])

    assert argv[argv.index("--accelerator") + 1] == "kvm"


def test_cluster_is_told_the_endpoint_of_its_cloud_witness():
    witness = "{cloud: contoso, endpoint: core.example.net}"
    topology = parse_topology(f"{PAIR}personality: 2016\nquorum: {{witness: {witness}}}")

    assert cluster_request(topology, Path())["witness"]["endpoint"] == "core.example.net"

from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from lab.commands.program import program
from lab.common.errors import LabError
from lab.containers.complete_file import compose_text
from lab.containers.compose_file import document
from lab.containers.stores import NETWORK
from lab.containers.wires import parse_shape, shaping_args
from lab.deploy.san import lun_ids
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.netns.shaping import shape
from lab.topology.topology import builtin, builtin_names, load_topology, parse_topology

ROOT = Path(__file__).parent.parent.parent.parent
SHIPPED = sorted(path.name for path in (ROOT / "compose").glob("topology*.yaml"))
SMALL = """
name: small
networks: {lan: {subnet: 10.0.1.0/24}, wan: {subnet: 10.0.2.0/24, loss: 1%}}
nodes: {one: , two: {networks: [lan]}}
"""


@pytest.mark.parametrize("name", SHIPPED)
def test_shipped_compose_files_match_their_topologies(name: str) -> None:
    source, file = f"compose/{name}", f"compose/{name.replace('topology', 'compose')}"

    made = compose_text(load_topology(ROOT / source), source, build_context="..")

    again = f"run: hvlab topology compose {source} --build .. > {file}"
    assert (ROOT / file).read_text() == made, again


@pytest.mark.parametrize("name", builtin_names())
def test_every_builtin_topology_converts_to_a_compose_file(name: str) -> None:
    topology = builtin(name)

    made = document(topology)

    san = {"san"} if topology.san is not None else set[str]()
    programs = {*topology.nodes, "coordinator"} | san
    assert made["services"].keys() - {"witness"} == programs
    given = [
        interface["ipv4_address"]
        for program in programs
        for interface in made["services"][program]["networks"].values()
    ]
    pools = [pool for network in made["networks"].values() for pool in network["ipam"]["config"]]
    bridges = [pool["gateway"] for pool in pools if "gateway" in pool]
    assert len({*given, *bridges}) == len(given) + len(bridges)


def test_only_the_coordinator_publishes_a_port_and_only_on_loopback() -> None:
    made = document(parse_topology(SMALL))

    outside = {name for name, network in made["networks"].items() if not network.get("internal")}
    reached = {
        name for name, service in made["services"].items() if outside & service["networks"].keys()
    }
    assert reached == {"coordinator"}
    assert made["services"]["coordinator"]["ports"] == ["127.0.0.1:${HVLAB_PORT:-8480}:8480"]
    assert not any(
        "ports" in service for name, service in made["services"].items() if name not in reached
    )


def test_host_has_an_address_only_in_the_operator_network() -> None:
    jumbo = SMALL.replace("loss: 1%", "mtu: 9000")
    made = document(parse_topology(f"{jumbo}store: etcd\n"))

    routed = [
        name
        for name, network in made["networks"].items()
        if network.get("driver_opts", {}).get("com.docker.network.bridge.inhibit_ipv4") != "true"
    ]
    assert routed == ["lab.operators"]


def test_san_trusts_the_containers_of_its_network_but_not_the_host() -> None:
    made = document(load_topology(ROOT / "compose/topology.yaml"))

    (pool,) = made["networks"]["storage"]["ipam"]["config"]
    options = [word.partition("=") for word in made["services"]["san"]["command"]]
    blocks = [IPv4Network(value) for option, _, value in options if option == "--trust"]
    trusted = {address for block in blocks for address in block}
    assert trusted == set(IPv4Network(pool["subnet"])) - {IPv4Address(pool["gateway"])}


def test_coordinators_share_an_etcd_on_a_private_network() -> None:
    made = document(parse_topology(f"{SMALL}store: etcd\ncoordinators: 2\n"))
    services = made["services"]

    assert made["networks"][NETWORK]["internal"]
    members = {name for name, service in services.items() if NETWORK in service["networks"]}
    assert members == {"e1", "e2", "e3", "c1", "c2"}
    assert [services[name]["ports"] for name in ("c1", "c2")] == [
        ["127.0.0.1:${HVLAB_PORT:-8480}:8480"],
        ["127.0.0.1:${HVLAB_PORT_2:-8481}:8480"],
    ]
    waits, first, *_, end = services["c1"]["command"][: services["c1"]["command"].index("--") + 1]
    assert (waits, end) == ("lab.containers.stores", "--")
    assert first in services["e1"]["command"]
    given = [
        interface["ipv4_address"] for s in services.values() for interface in s["networks"].values()
    ]
    assert len(set(given)) == len(given)


def test_a_node_is_only_on_its_own_networks() -> None:
    made = document(parse_topology(SMALL))["services"]

    assert made["one"]["networks"].keys() == {"lan", "wan"}
    assert made["two"]["networks"].keys() == {"lan"}
    assert "wan=" not in " ".join(made["two"]["command"])


def test_only_nodes_with_rate_limits_get_network_capabilities() -> None:
    slow = SMALL.replace("one: ", "one: {networks: {lan: , wan: {rate: 100Mbit/s}}}")
    made = document(parse_topology(slow))["services"]

    assert [name for name, service in made.items() if "cap_add" in service] == ["one"]
    begins, wire, end, *program = made["one"]["command"]
    assert (begins, end, program[0]) == ("lab.containers.wires", "--", "agent")
    assert parse_shape(wire) == ("10.0.2.1", shape(12_500_000, {}, 1500, DEFAULT_PORTS))


def test_shaping_args_carry_the_topologys_traffic_classes() -> None:
    topology = builtin("one-wire")
    (word,) = shaping_args(topology, "node2", "lan", "10.0.1.2")

    lan = topology.networks["lan"]
    assert lan.rate is not None
    assert parse_shape(word) == ("10.0.1.2", shape(lan.rate, lan.classes, 1500, DEFAULT_PORTS))


def test_witness_folder_is_created_before_the_nodes_start() -> None:
    made = document(parse_topology(f"{SMALL}quorum: {{witness: {{share: quorum1}}}}\n"))["services"]

    assert made["witness"]["entrypoint"][-1] == "/var/lib/hvlab/witness/quorum1"
    for node in ("one", "two"):
        assert "witness:/var/lib/hvlab/witness" in made[node]["volumes"]
        assert "witness" in made[node]["depends_on"]


@pytest.mark.parametrize(
    ("more", "why"),
    [
        ("san: {luns: [{name: a, size: 1GiB}], chap: {name: me, secret: 123456789012}}", "chap"),
    ],
)
def test_topology_unsupported_in_containers_is_rejected(more: str, why: str) -> None:
    with pytest.raises(LabError, match=why):
        document(parse_topology(f"{SMALL}{more}\n"))


def test_each_lun_has_a_distinct_id() -> None:
    ids = lun_ids(load_topology(ROOT / "compose/topology.yaml"))

    assert ids.keys() == {"data1", "data2", "quorum1"}
    assert len(set(ids.values())) == 3


def test_compose_command_prints_yaml_and_warns_of_unsupported_settings(tmp_path: Path) -> None:
    file = tmp_path / "small.yaml"
    file.write_text(SMALL)

    shown = CliRunner().invoke(program(), ["topology", "compose", str(file)])

    assert shown.exit_code == 0
    assert yaml.safe_load(shown.stdout) == document(parse_topology(SMALL))
    assert shown.stderr == "delay and loss are not applied to: wan\n"


def test_coordinators_create_one_secret_that_nodes_can_only_read() -> None:
    made = document(parse_topology(f"{SMALL}store: etcd\ncoordinators: 2\n"))["services"]
    mount = "cluster_secret:/var/lib/hvlab/secret"
    option = ["--secret-file", "/var/lib/hvlab/secret/cluster-secret"]

    for name in ("c1", "c2"):
        assert made[name]["command"][-3:] == [*option, "--create-secret"]
        assert mount in made[name]["volumes"]
    for name in ("one", "two"):
        assert made[name]["command"][-2:] == option
        assert f"{mount}:ro" in made[name]["volumes"]
        assert made[name]["depends_on"]["c1"] == {"condition": "service_healthy"}

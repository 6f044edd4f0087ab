from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from lab.commands.program import program
from lab.containers.complete_file import compose_text
from lab.containers.compose_file import document, plain_document
from lab.containers.stores import NETWORK
from lab.deploy.san import lun_ids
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


def test_plain_file_without_link_settings_has_no_capabilities() -> None:
    made = plain_document(parse_topology(SMALL.replace(", loss: 1%", "")))["services"]

    assert not any("cap_add" in service for service in made.values())


@pytest.mark.parametrize(("link", "has_relay"), [("loss: 1%", False), ("delay: 1ms", True)])
def test_plain_file_has_a_relay_only_if_a_link_needs_it(link: str, has_relay: bool) -> None:
    made = plain_document(parse_topology(SMALL.replace("loss: 1%", link)))["services"]

    assert made["one"]["command"][:4] == ["lab.containers.wires", "one", "--", "agent"]
    assert ("lab_relay" in made) == has_relay
    assert "cap_add" not in made.get("lab_relay", {})


def test_bridge_has_the_largest_mtu_of_its_interfaces() -> None:
    jumbo = SMALL.replace("one: ", "one: {networks: {lan: {mtu: 9000}, wan: }}")

    made = document(parse_topology(jumbo))["networks"]

    assert made["lan"]["driver_opts"]["com.docker.network.driver.mtu"] == "9000"
    assert "com.docker.network.driver.mtu" not in made["wan"]["driver_opts"]


@pytest.mark.parametrize("console", [False, True])
def test_userfaultfd_gives_only_the_nodes_a_device_and_nothing_else(console: bool) -> None:
    def services(text: str) -> dict:
        made = yaml.safe_load(compose_text(parse_topology(text), "small.yaml", console))["services"]
        return {name: service for name, service in made.items() if name != "lab_folder"}

    default = services(SMALL)
    allowed = services(f"{SMALL}userfaultfd: true\n")

    assert not any("devices" in service for service in default.values())
    for node in ("one", "two"):
        assert allowed[node].pop("devices") == ["/dev/userfaultfd"]
    assert allowed == default


def test_witness_folder_is_created_before_the_nodes_start() -> None:
    made = document(parse_topology(f"{SMALL}quorum: {{witness: {{share: quorum1}}}}\n"))["services"]

    assert made["witness"]["entrypoint"][-1] == "/var/lib/hvlab/witness/quorum1"
    for node in ("one", "two"):
        assert "witness:/var/lib/hvlab/witness" in made[node]["volumes"]
        assert "witness" in made[node]["depends_on"]


def test_each_lun_has_a_distinct_id() -> None:
    ids = lun_ids(load_topology(ROOT / "compose/topology.yaml"))

    assert ids.keys() == {"data1", "data2", "quorum1"}
    assert len(set(ids.values())) == 3


def test_compose_command_prints_yaml(tmp_path: Path) -> None:
    file = tmp_path / "small.yaml"
    file.write_text(SMALL)

    shown = CliRunner().invoke(program(), ["topology", "compose", str(file)])

    assert shown.exit_code == 0
    assert yaml.safe_load(shown.stdout) == plain_document(parse_topology(SMALL))
    assert shown.stderr == ""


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

"""The compose files for which `docker compose up` is the whole set-up."""

import json
import re
import socket
from dataclasses import asdict
from ipaddress import IPv4Address, IPv4Network

import pytest
import yaml

from lab.common.errors import LabError
from lab.console_host.launch import listen
from lab.containers.complete_file import complete_document, compose_text, supervised_commands
from lab.containers.compose_file import IMAGE, document
from lab.containers.guests import guest_networks
from lab.topology.topology import Vm, builtin, builtin_names, load_topology, parse_topology
from protocol.io.packages import ROOT
from tests.support.container_images import save_image

SHIPPED = load_topology(ROOT / "compose/topology.yaml")
VARIABLE = re.compile(r"\$\$|\$\{(\w+):-([^}]*)\}")


def interpolated(topology, **variables):
    """Return the compose document as Compose reads it."""
    text = compose_text(topology, "lab.yaml", build_context="..")
    return yaml.safe_load(VARIABLE.sub(lambda at: variables.get(at[1], at[2] or ""), text))


def started(topology, **variables):
    """Return the topology and the commands that the first container works out."""
    environment = interpolated(topology, **variables)["services"]["lab_folder"]["environment"]
    parsed = parse_topology(environment["HVLAB_TOPOLOGY"])
    return parsed, supervised_commands(parsed, environment)


def test_lab_gets_the_topology_with_two_sample_vms():
    topology, _ = started(SHIPPED)

    assert topology == SHIPPED
    assert all(vm.disk for vm in SHIPPED.vms.values())
    assert len(SHIPPED.vms) == 2


def test_ports_are_on_loopback_and_nothing_of_the_host_is_mounted():
    spec = interpolated(SHIPPED, HVLAB_CONSOLE_PORT="9000")
    services = spec["services"].values()

    ports = [port for service in services for port in service.get("ports", ())]
    assert ports == ["127.0.0.1:8480:8480", "127.0.0.1:9000:8490", "127.0.0.1::80"]
    assert "--public-url=http://127.0.0.1:9000" in spec["services"]["console"]["command"]
    assert {at.partition(":")[0] for service in services for at in service.get("volumes", ())} <= {
        *spec["volumes"]
    }
    assert "cap_add" not in spec["services"]["console"]
    assert "cap_add" not in spec["services"]["web01"]


@pytest.mark.parametrize("name", ["topology.yaml", "topology.etcd.yaml"])
def test_one_service_builds_the_image_and_none_pulls_it(name):
    services = complete_document(load_topology(ROOT / "compose" / name), "..")["services"]

    ours = [service for service in services.values() if service["image"] == IMAGE]
    (first,) = (service for service in ours if "build" in service)
    assert (ROOT / "compose" / first["build"]["context"] / first["build"]["dockerfile"]).is_file()
    assert "depends_on" not in first
    assert first["pull_policy"] == "${HVLAB_PULL_POLICY:-build}"
    assert {service["pull_policy"] for service in ours if service is not first} == {"never"}


def test_base_image_is_pulled_once_and_gets_no_container():
    services = interpolated(SHIPPED)["services"]
    base = services["lab_base"]

    assert base["image"] == services["lab_folder"]["build"]["args"]["BASE"]
    assert base["pull_policy"] == "if_not_present"
    assert base["deploy"] == {"replicas": 0}


def test_single_commands_use_the_labs_image_and_have_no_network():
    (service,) = yaml.safe_load((ROOT / "compose/run.yaml").read_text())["services"].values()
    first = complete_document(SHIPPED, "..")["services"]["lab_folder"]

    assert service["image"] == first["image"]
    assert service["build"] == first["build"]
    assert service["network_mode"] == "none"


def test_every_subnet_has_a_variable_that_replaces_all_of_its_addresses():
    defaults = dict(re.findall(r"^#(\w+_PREFIX)=(.*)", (ROOT / "compose/.env").read_text(), re.M))
    moved = {name: f"172.30.{number}" for number, name in enumerate(defaults)}

    assert interpolated(SHIPPED, **defaults) == interpolated(SHIPPED)
    assert not re.findall(r"\b10\.\d+\.\d+\.\d+", str(interpolated(SHIPPED, **moved)))


def test_prefix_override_handles_similar_subnets_large_subnets_and_capitals():
    topology = parse_topology("""
        name: Lab
        networks:
          Live-Net: {subnet: 10.0.2.0/24}
          other: {subnet: 10.0.20.0/24}
          large: {subnet: 10.9.0.0/16}
        nodes: {HV-01: , HV-02: }
    """)

    spec = interpolated(topology, HVLAB_LIVE_NET_PREFIX="10.7.7", HVLAB_LARGE_PREFIX="10.8.8")

    addresses = {
        net: at["ipv4_address"] for net, at in spec["services"]["HV-01"]["networks"].items()
    }
    assert addresses == {"Live-Net": "10.7.7.1", "other": "10.0.20.1", "large": "10.9.0.1"}
    for part in ("services", "networks", "volumes"):  # the pattern of the Compose specification
        assert all(re.fullmatch(r"[a-zA-Z0-9._-]+", name) for name in spec[part])


def test_nodes_tunnel_to_the_switch_in_the_console_container():
    services = interpolated(SHIPPED, HVLAB_MANAGEMENT_PREFIX="10.7.7")["services"]
    console = services["console"]
    topology, commands = started(SHIPPED, HVLAB_MANAGEMENT_PREFIX="10.7.7")
    command = commands["node2"]

    (network,) = map(asdict, guest_networks(topology).values())
    config = json.loads(command[command.index("--vm-switch") + 1])
    (tunnel,) = config["tunnels"]
    at = [
        service.get("networks", {}).get("management", {}).get("ipv4_address")
        for service in services.values()
    ]
    assert tunnel["relay_address"] == console["networks"]["management"]["ipv4_address"]
    assert (network["address"], at.count(network["address"])) == (tunnel["relay_address"], 1)
    assert network["workers"] == [f"10.7.7.{number}" for number in (1, 2, 3, 4)]
    assert f'"linux_vms": "{tunnel["subnet"]}"' in " ".join(commands["coordinator"])
    assert config["socket"].startswith(console["environment"]["HVLAB_VM_SWITCH"])
    assert config["command"] == []


def test_node_named_console_is_refused_only_with_the_console():
    topology = parse_topology("name: a\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {console: }")

    assert "console" in document(topology)["services"]
    with pytest.raises(LabError, match="rename"):
        complete_document(topology)


def test_no_container_can_control_the_host():
    for service in interpolated(SHIPPED)["services"].values():
        assert service["cap_drop"] == ["ALL"]
        is_supervisor = service.get("command", [""])[0] == "lab.containers.supervisor"
        allowed = {"NET_ADMIN", "NET_RAW", "SETGID", "SETUID", "KILL"} if is_supervisor else set()
        assert set(service.get("cap_add", ())) <= allowed
        assert "devices" not in service
        assert "privileged" not in service
        assert service.get("pid") in (None, "service:lab_folder")


@pytest.mark.parametrize("name", builtin_names())
def test_anchors_do_not_change_the_document(name):
    loaded = yaml.safe_load(compose_text(builtin(name), name, build_context=".."))

    spec = {key: value for key, value in loaded.items() if not key.startswith("x-")}
    assert spec == complete_document(builtin(name), "..", has_vm_proxies=True)


def test_commands_follow_the_subnets_that_the_topology_lacks():
    topology = load_topology(ROOT / "compose/topology.etcd.yaml")

    _, commands = started(
        topology, HVLAB_LAB_OPERATORS_PREFIX="10.7.7", HVLAB_LAB_STORE_PREFIX="10.8.8"
    )

    assert "10.7.7.2:8480" in commands["c1"]
    assert "http://10.8.8.2:2379" in commands["c1"]


def test_only_nodes_with_drift_get_a_clock_file():
    text = "name: a\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {one: {clock: 0.99}, two: }"

    _, commands = started(parse_topology(text))

    assert commands["one"][-2:] == ["--clock", "/var/lib/hvlab/lab-folder/clocks/one"]
    assert "--clock" not in commands["two"]


@pytest.mark.parametrize(
    "path", sorted(ROOT.glob("compose/topology*.yaml")), ids=lambda path: path.name
)
def test_no_other_container_can_get_an_address_of_the_lab(path):
    spec = interpolated(load_topology(path))

    for name, network in spec["networks"].items():
        dynamic = IPv4Network(network["ipam"]["config"][0]["ip_range"])
        assert dynamic.num_addresses == 128
        for service in spec["services"].values():
            if address := service.get("networks", {}).get(name, {}).get("ipv4_address"):
                assert IPv4Address(address) not in dynamic


def test_only_serving_vms_with_a_free_host_name_get_a_container():
    topology = parse_topology("""
        name: a
        networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
        nodes: {one: {memory: 2GiB, switches: [external]}}
        vms:
          idle: {memory: 8MiB}
          linux01: {memory: 256MiB, guest: linux}
          Console: {memory: 256MiB, guest: linux}
          my web: {memory: 64MiB, workload: service, switch: external}
    """)

    services = interpolated(topology)["services"]

    helpers = ["lab_saver", "lab_check", "lab_checked", "lab_base", "lab_folder"]
    assert list(services) == ["coordinator", "one", "console", "linux01", *helpers]


@pytest.mark.parametrize("file", sorted((ROOT / "compose").glob("*.yaml")), ids=lambda f: f.name)
def test_no_answer_from_a_published_port_is_routed_to_another_machine(file):
    services = yaml.safe_load(file.read_text()).get("services", {})

    routed = [
        name
        for name, service in services.items()
        if "ports" in service and service.get("sysctls", {}).get("net.ipv4.ip_default_ttl") != 1
    ]

    assert routed in ([], ["console"])


@pytest.mark.parametrize("in_compose", [False, True])
def test_console_in_a_container_limits_its_own_answers_to_the_host(monkeypatch, in_compose):
    monkeypatch.setenv("HVLAB_COMPOSE_PROJECT", "hvlab" if in_compose else "")

    with listen(port=0) as listener:
        time_to_live = listener.getsockopt(socket.IPPROTO_IP, socket.IP_TTL)

    assert (time_to_live == 1) == in_compose


@pytest.mark.parametrize("console", [False, True])
def test_saver_stops_before_every_program(console):
    topology = SHIPPED.model_copy(update={"vms": {}})

    services = yaml.safe_load(compose_text(topology, "lab.yaml", console))["services"]

    assert services["lab_saver"]["depends_on"].keys() >= {"coordinator", "san", *SHIPPED.nodes}


def test_container_image_is_mounted_and_its_ports_are_published(tmp_path):
    image = str(save_image(tmp_path / "db.tar", [], ExposedPorts={"5432/tcp": {}}))
    exposed = Vm(memory="256MiB", container_image=image)
    declared = Vm(memory="256MiB", container_image=image, ports=[80, 81])

    spec = interpolated(SHIPPED.model_copy(update={"vms": {"db": exposed, "app": declared}}))

    assert "127.0.0.1::5432" in spec["services"]["db"]["ports"]
    assert spec["services"]["app"]["ports"] == ["127.0.0.1::80", "127.0.0.1::81"]
    assert spec["services"]["db"]["environment"]["HVLAB_PUBLISHED_PORTS"] == "80,5432"
    assert spec["services"]["app"]["environment"]["HVLAB_PUBLISHED_PORTS"] == "80,81"
    mount = {"type": "bind", "source": image, "target": image, "read_only": True}
    assert spec["services"]["console"]["volumes"].count(mount) == 1

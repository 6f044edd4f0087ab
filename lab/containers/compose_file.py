"""Generate a topology's compose file: one container per program, one Docker network per network.

Each program gets the same arguments as in a lab of processes.
"""

from collections.abc import Mapping, Sequence
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from types import MappingProxyType

from lab.containers import stores
from lab.containers.compose_yaml import Document
from lab.containers.readiness import MARKER as READY_MARKER
from lab.containers.stop_order import GRACE_PERIOD
from lab.deploy import san as san_launching
from lab.deploy.launch import Programs
from lab.deploy.shared_folder import FOLDER
from lab.deploy.tokens import secret_path, token_path
from lab.net.compose.addressing import (
    STATE,
    auxiliary_subnets,
    build_layout,
    closed_network,
    dump_links,
    dynamic_range,
    gateway,
    largest_mtu,
)
from lab.net.fabric.layout import DEFAULT_PORTS, Layout
from lab.net.fabric.shaping import TCP_BUFFER_BYTES_MAX
from lab.net.netns.naming import OPERATORS
from lab.net.netns.plan import hosts
from lab.net.netns.relayed import relayed_paths
from lab.process.home import witness_path
from lab.topology.fabric_support import has_link_settings
from lab.topology.san import SAN, witness_lun
from lab.topology.topology import Topology
from protocol.tokens import TOKEN_FILE_VARIABLE, TOKEN_VARIABLE

PROGRAMS = Programs(agent=("agent",), coordinator=("coordinator",), san=("san",))
"""The image's entry point takes a module name and its arguments."""

IMAGE = "${HVLAB_IMAGE:-hvlab}"
API = "api"
"""The DNS alias of all coordinators on the operator network."""

SHAPER_MODULE = "lab.containers.wires"
LINKS_VARIABLE = "HVLAB_LINKS"
RELAY_MODULE = "lab.containers.relay_service"
RELAY_SERVICE = "lab_relay"
USERFAULTFD = "/dev/userfaultfd"

WITNESS = "witness"
WITNESS_VOLUME = f"{WITNESS}:{STATE / WITNESS}"

SECRET_VOLUME = "cluster_secret"
SECRET_FOLDER = STATE / "secret"
"""The first coordinator to start creates the cluster secret and the API's tokens here."""

READ_ONLY_TOKEN_FILE = token_path(SECRET_FOLDER, read_only=True)
TOKEN_ENVIRONMENT = {
    TOKEN_VARIABLE: f"${{{TOKEN_VARIABLE}:-}}",
    TOKEN_FILE_VARIABLE: str(token_path(SECRET_FOLDER, read_only=False)),
}
"""The full token is the user's if they set one, and else the lab's own."""

CONSOLE = "console"
"""The service that `complete_file` adds for the console and the command line."""


FILE_FORMAT_VARIABLE = "HVLAB_FILE_FORMAT"
FILE_FORMAT = "2"
"""The console refuses a Compose file that states another. Raise it when an older one is unsafe."""

SAVER_SERVICE = "lab_saver"
SAVER_MODULE = "lab.containers.saver_service"

HOST_ONLY = {"net.ipv4.ip_default_ttl": 1}
"""For a container with a published port: no router forwards its packets, and so nor does the host.

Before version 28, Docker lets other machines on the host's networks reach a port that is published
on 127.0.0.1 (moby/moby#45610). Without an answer, they cannot connect.
"""


def document(topology: Topology, layout: Layout | None = None) -> Document:
    """Return the services of the cluster's programs, which do not shape their links yet."""
    layout = layout or build_layout(topology)
    san = {SAN: _san(topology, layout)} if topology.san is not None else {}
    etcd = stores.services(topology)
    coordinators = {name: _coordinator(topology, layout, name) for name in layout.coordinators}
    dependencies = [*san, *coordinators]
    nodes = {name: _node(topology, layout, name, dependencies) for name in layout.nodes}
    services = {**coordinators, **nodes, **san, **etcd}
    secret_option = ("--secret-file", str(secret_path(SECRET_FOLDER)))
    for coordinator in coordinators.values():
        coordinator["command"] += ["--read-only-token-file", str(READ_ONLY_TOKEN_FILE)]
        coordinator["command"] += [*secret_option, "--create-secret"]
        coordinator["volumes"].append(f"{SECRET_VOLUME}:{SECRET_FOLDER}")
    for node in nodes.values():
        node["command"] += secret_option
        node["volumes"].append(f"{SECRET_VOLUME}:{SECRET_FOLDER}:ro")
    if folder := witness_folder(topology, STATE):
        services[WITNESS] = _witness(folder)
        for node in nodes.values():
            node["volumes"].append(WITNESS_VOLUME)
            node["depends_on"][WITNESS] = {"condition": "service_completed_successfully"}
    spec: Document = {
        "services": services,
        "networks": _networks(topology),
        "volumes": {name: {} for name in (*services, SECRET_VOLUME)},
    }
    set_dynamic_ranges(spec)
    return spec


def plain_document(topology: Topology) -> Document:
    """Return a document with only the cluster's programs, and what applies their links."""
    spec = document(topology)
    spec["services"][SAVER_SERVICE] = saver_service(topology, f"{SAVER_SERVICE}:{FOLDER}")
    spec["volumes"][SAVER_SERVICE] = {}
    if not (has_link_settings(topology) or topology.userfaultfd):
        return spec
    links = dump_links(topology).replace("$", "$$")
    shaped = [spec["services"][host] for host in hosts(topology)]
    for service in shaped:
        add_link_privileges(service)
        service["command"] = [SHAPER_MODULE, service["hostname"], "--", *service["command"]]
        service.setdefault("environment", {})[LINKS_VARIABLE] = links
    if relayed_paths(topology, (), DEFAULT_PORTS):
        relay = spec["services"][RELAY_SERVICE] = {
            **unprivileged_service(),
            "command": [RELAY_MODULE, str(FOLDER)],
            "network_mode": "none",
            "restart": "on-failure",
            "volumes": [],
        }
        spec["volumes"][RELAY_SERVICE] = {}
        for service in (relay, *shaped):
            service["volumes"].append(f"{RELAY_SERVICE}:{FOLDER}")
        for service in shaped:
            service.setdefault("depends_on", {})[RELAY_SERVICE] = {"condition": "service_started"}
    return spec


def api_urls(layout: Layout) -> str:
    return ",".join(f"http://{at}:{layout.ports.api}" for at in layout.api_addresses.values())


def saver_service(topology: Topology, folder_volume: str) -> Document:
    """Return the service that stops first, and saves the VMs. `folder_volume` has their list."""
    san = [SAN] if topology.san is not None else []
    programs = [*topology.all_coordinators, *topology.nodes, *san]
    return {
        **unprivileged_service(),
        "command": [SAVER_MODULE],
        "networks": {OPERATORS: {}},
        "volumes": [folder_volume, f"{SECRET_VOLUME}:{SECRET_FOLDER}:ro"],
        "environment": {"HVLAB_API": api_urls(build_layout(topology)), **TOKEN_ENVIRONMENT},
        "depends_on": {name: {"condition": "service_started"} for name in programs},
        "stop_grace_period": GRACE_PERIOD,
        "healthcheck": health_check_of(["/bin/sh", "-c", f"test -e {READY_MARKER}"]),
    }


def add_link_privileges(service: Document) -> None:
    """Add what a service needs to shape its links, become unprivileged and signal its program.

    NET_RAW serves to open one packet socket at the start: see `wires.leave_root`.
    """
    service["user"] = "root"
    service["cap_add"] = ["NET_ADMIN", "NET_RAW", "SETGID", "SETUID", "KILL"]
    service["sysctls"] = {
        **service.get("sysctls", {}),
        "net.ipv4.tcp_rmem": f"4096 131072 {TCP_BUFFER_BYTES_MAX}",
        "net.ipv4.tcp_wmem": f"4096 16384 {TCP_BUFFER_BYTES_MAX}",
    }


def set_dynamic_ranges(spec: Document) -> None:
    """Keep a container that starts first from getting the address of one of the lab's."""
    for name, network in spec["networks"].items():
        (pool,) = network["ipam"]["config"]
        taken = [
            IPv4Address(service["networks"][name]["ipv4_address"])
            for service in spec["services"].values()
            if name in service.get("networks", ())
        ]
        if block := dynamic_range(IPv4Network(pool["subnet"]), taken):
            pool["ip_range"] = str(block)


def witness_folder(topology: Topology, state: Path) -> Path | None:
    """Return the witness folder, or None for a disk witness or no witness."""
    witness = topology.quorum.witness
    if witness is None or witness_lun(topology) is not None:
        return None
    return witness_path(state, witness.name)


def _witness(folder: Path) -> Document:
    """Return a one-shot service that creates the witness folder that all nodes share."""
    return {
        "image": IMAGE,
        "entrypoint": ["install", "--directory", "--mode=0700", str(folder)],
        "network_mode": "none",
        "volumes": [WITNESS_VOLUME],
    }


def _san(topology: Topology, layout: Layout) -> Document:
    args = san_launching.san_options(
        topology, STATE / SAN, san_launching.requested_portals(layout), ()
    )
    command = [*PROGRAMS.san, *args]
    # The gateway is the host's address if Compose has reused a network that gives it one.
    for name in layout.san:
        host = IPv4Network(gateway(topology, name))
        for block in sorted(topology.networks[name].subnet.address_exclude(host)):
            command.append(f"--trust={block}")
    return program_service(topology, SAN, command, layout.san, port_check(layout.ports.iscsi))


def _coordinator(topology: Topology, layout: Layout, name: str) -> Document:
    addresses, port = layout.coordinators[name], layout.ports.api
    api = f"{layout.api_addresses[name]}:{port}"
    listen = tuple(f"{address}:{layout.ports.control}" for address in addresses.values())
    etcd = tuple(member.url for member in stores.members(topology))
    args = PROGRAMS.coordinator_argv(
        topology,
        name,
        STATE / name,
        listen,
        api,
        etcd,
        layout.vms,
        token_files=False,
        guests=layout.guests,
    )
    number = list(layout.coordinators).index(name)
    spec = program_service(
        topology,
        name,
        (*stores.wait_prefix(etcd), *args),
        addresses,
        port_check(port),
        {OPERATORS: layout.api_addresses[name], **stores.address(topology, number)},
    )
    spec["networks"][OPERATORS]["aliases"] = [API]
    spec["environment"] = dict(TOKEN_ENVIRONMENT)
    setting = f"HVLAB_PORT_{number + 1}" if number else "HVLAB_PORT"
    published = f"127.0.0.1:${{{setting}:-{port + number}}}:{port}"
    return {**spec, "ports": [published], "sysctls": dict(HOST_ONLY)}


def _node(topology: Topology, layout: Layout, name: str, dependencies: Sequence[str]) -> Document:
    control = [
        {net: f"{address}:{layout.ports.control}" for net, address in addresses.items()}
        for addresses in layout.coordinators.values()
    ]
    portals = san_launching.requested_portals(layout)
    storage = san_launching.initiator_options(topology, layout, name, portals, ())
    args = PROGRAMS.agent_argv(topology, layout, name, STATE / "nodes" / name, control, storage)
    health_check = port_check(layout.ports.migration)
    spec = program_service(topology, name, args, layout.nodes[name], health_check)
    spec["volumes"] += [f"{policy}:{policy}:ro" for policy in topology.policies]
    if topology.userfaultfd:
        spec["devices"] = [USERFAULTFD]
    return {
        **spec,
        "depends_on": {dependency: {"condition": "service_healthy"} for dependency in dependencies},
    }


def program_service(
    topology: Topology,
    name: str,
    command: Sequence[str],
    addresses: Mapping[str, str],
    health_check: Sequence[str],
    outside: Mapping[str, str] = MappingProxyType({}),
) -> Document:
    """Return a program's service.

    `outside` maps non-topology networks, never shaped, to addresses.
    """
    return {
        **unprivileged_service(),
        "hostname": name,
        "command": list(command),
        "networks": {
            net: {"ipv4_address": address} for net, address in {**addresses, **outside}.items()
        },
        "volumes": [f"{name}:{STATE}"],
        "healthcheck": health_check_of(health_check),
    }


def health_check_of(command: Sequence[str]) -> Document:
    return {
        "test": ["CMD", *command],
        "interval": "3s",
        "timeout": "30s",  # on a busy host, one unhealthy container would fail `up`
        "retries": 5,
        "start_period": "300s",
    }


def unprivileged_service() -> Document:
    return {
        "image": IMAGE,
        "init": True,
        "cap_drop": ["ALL"],
        "security_opt": ["no-new-privileges:true"],
        "logging": stores.rotated_logging(),
    }


def port_check(port: int) -> list[str]:
    """Return a health check that finds a listener in /proc/net/tcp; connecting would log an
    event.
    """
    return ["grep", "-q", f":{port:04X} 00000000:0000 0A", "/proc/net/tcp"]


def _networks(topology: Topology) -> Document:
    """Return the networks. All are closed except the operator network, which no node is on.

    Docker publishes ports by way of the host's route into that one.
    """
    spec: Document = {}
    for name, network in topology.networks.items():
        pool = {"subnet": str(network.subnet), "gateway": str(gateway(topology, name))}
        spec[name] = closed_network(pool)
        if mtu := largest_mtu(topology, name):
            spec[name]["driver_opts"]["com.docker.network.driver.mtu"] = str(mtu)
    subnet, _ = auxiliary_subnets(topology)
    pool = {"subnet": str(subnet), "gateway": str(subnet[1])}
    outside = {OPERATORS: {"ipam": {"config": [pool]}}}
    return {**spec, **outside, **stores.network(topology)}

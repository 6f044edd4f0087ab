"""Complete a topology's compose file, so that `docker compose up` is the whole set-up."""

import contextlib
import re
import shlex
import stat
from collections.abc import Iterable, Mapping
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import yaml

from cli.docker_commands import FOLDER_VARIABLE, HTTP_PORT, PROJECT_VARIABLE, PUBLISHED_VARIABLE
from cli.io.compose_addresses import port_variable
from lab.common.errors import LabError
from lab.containers import guests, readiness, stop_order
from lab.containers.compose_file import (
    API,
    CONSOLE,
    FILE_FORMAT,
    FILE_FORMAT_VARIABLE,
    HOST_ONLY,
    IMAGE,
    READ_ONLY_TOKEN_FILE,
    SAVER_SERVICE,
    SECRET_FOLDER,
    SECRET_VOLUME,
    TOKEN_ENVIRONMENT,
    WITNESS,
    WITNESS_VOLUME,
    add_link_privileges,
    api_urls,
    document,
    health_check_of,
    plain_document,
    port_check,
    program_service,
    saver_service,
    set_dynamic_ranges,
    unprivileged_service,
    witness_folder,
)
from lab.containers.compose_yaml import Document, Group, dump_readable, dump_yaml
from lab.deploy import shared_folder, vm_switch
from lab.deploy.clock_control import clock_path
from lab.net.compose import RELAY_LOAD_SOCKET
from lab.net.compose.addressing import (
    STATE,
    auxiliary_subnets,
    build_layout,
)
from lab.net.fabric.layout import Layout
from lab.net.netns.naming import OPERATORS
from lab.topology.constants import COMPOSE
from lab.topology.fabric_support import PLAIN_COMPOSE
from lab.topology.san import SAN
from lab.topology.topology import Topology, dump_topology, parse_topology
from lab.topology.unemulated import require_emulated
from protocol.advice import advise
from protocol.errors import Refused
from protocol.tokens import TOKEN_FILE_VARIABLE

CONSOLE_MODULE = "lab.containers.console_service"
CONSOLE_PORT = 8490
CONSOLE_TOKEN_FILE = STATE / "console-token"
CONSOLE_HOST_NUMBER = 11
"""The console's address on the operator network: after the coordinators', before the add-ons'."""

FOLDER_SERVICE = "lab_folder"
"""The service that prepares the shared lab folder, and the folder's volume."""

BASE_SERVICE = "lab_base"
"""Has no container. It makes Compose pull the base image once, and keep it under its tag.

A build keeps no such tag. So each one would ask the registry, fail without a network, and restart
the lab whenever the tag has moved.
"""

FOLDER_VOLUME = f"{FOLDER_SERVICE}:{shared_folder.FOLDER}"
SHARED_PIDS = f"service:{FOLDER_SERVICE}"

PROXY_MODULE = "lab.containers.vm_proxy"
PROXIES_MAX = 8
"""How many of a topology's VMs get a container. Each takes about 20 MiB."""

CHECK_SERVICE = "lab_check"
CHECK_MODULE = "lab.containers.topology_check"
CHECKED_SERVICE = "lab_checked"
"""Has no container. `up --wait` lets a container exit only if a service depends on its success."""

FOLDER_MODULE = "lab.containers.folder_service"
SUPERVISOR_MODULE = "lab.containers.supervisor"

TOPOLOGY_VARIABLE = "HVLAB_TOPOLOGY"
FILE_VARIABLE = "HVLAB_TOPOLOGY_FILE"
PULL_POLICY_VARIABLE = "HVLAB_PULL_POLICY"
BUILD_ARGUMENTS = {
    "BASE": "${HVLAB_BASE:-python:3.13-slim}",
    "POWERSHELL": "${HVLAB_POWERSHELL:-yes}",
    "LINUX": "${HVLAB_LINUX:-yes}",
    "HVLAB_CONDA_MIRROR": None,  # from the environment, if set
    "HVLAB_DEBIAN_MIRROR": None,
    "PIP_INDEX_URL": None,
    "PIP_NO_INDEX": None,
}


def complete_document(
    topology: Topology, build_context: str | None = None, *, has_vm_proxies: bool = False
) -> Document:
    """Return a compose document for which `docker compose up` is the whole set-up.

    It adds a service that forms the cluster and runs the console and the VM switch, supervisors
    for faults, and variables for the subnets.

    With `has_vm_proxies`, it is a user's lab, which also saves its VMs when it stops, and checks
    its edited topology. With `build_context`, the path of a checkout, Compose builds the image.
    """
    layout = _complete_layout(topology)
    spec = document(topology, layout=layout)
    services = spec["services"]
    if CONSOLE in services:
        raise LabError(f"{topology.name} has a host named {CONSOLE}, like the console: rename it")
    environment = {
        "HVLAB_API": api_urls(layout),
        PROJECT_VARIABLE: "${COMPOSE_PROJECT_NAME:-hvlab}",
    }
    for name in layout.coordinators:
        services[name]["environment"] |= environment
    services[CONSOLE] = _console(topology, environment | TOKEN_ENVIRONMENT)
    spec["volumes"][CONSOLE] = {}
    if layout.guests:
        _add_vm_switch(spec, layout)
    _supervise(spec, topology, layout)
    set_dynamic_ranges(spec)
    if has_vm_proxies:
        _add_vm_proxies(spec, topology, layout, environment)
        _add_saver(spec, topology)
        _add_topology_check(spec, topology)
    if build_context is not None:
        # One service builds, because several would race for the tag. All others depend on it.
        context = {"context": build_context.replace("$", "$$"), "dockerfile": "compose/Dockerfile"}
        services[FOLDER_SERVICE]["build"] = {**context, "args": BUILD_ARGUMENTS}
        for service in services.values():
            if service["image"] == IMAGE:
                service["pull_policy"] = "never"
        # Every `up` builds, or it would start the old code after a `git pull`.
        services[FOLDER_SERVICE]["pull_policy"] = _reference(PULL_POLICY_VARIABLE, default="build")
        services[BASE_SERVICE] = {
            "image": BUILD_ARGUMENTS["BASE"],
            # docker-compose 1.29 refuses the newer name for this policy, `missing`.
            "pull_policy": _reference(PULL_POLICY_VARIABLE, default="if_not_present"),
            "deploy": {"replicas": 0},
            "network_mode": "none",
            "cap_drop": ["ALL"],
        }
    references = {
        prefix: _reference(variable, default=prefix)
        for prefix, variable in prefix_variables(spec["networks"]).items()
    }
    settable: Document = _with_prefixes(spec, references)
    return settable


def _follow_file(spec: Document, topology: Topology, name: str) -> None:
    """Let the build read the topology file of this name at each `up`: see `edited_topology`."""
    service = spec["services"][FOLDER_SERVICE]
    settings = {FILE_VARIABLE: name.replace("$", "$$"), TOPOLOGY_VARIABLE: _as_variable(topology)}
    del service["environment"][TOPOLOGY_VARIABLE]
    for prefix, variable in prefix_variables(document(topology)["networks"]).items():
        service["environment"][variable] = _reference(variable, default=prefix)
    service["environment"] |= settings
    service["build"]["args"] |= settings


def with_moved_subnets(topology: Topology, environ: Mapping[str, str]) -> Topology:
    variables = prefix_variables(document(topology)["networks"])
    prefixes = {prefix: environ.get(variable, prefix) for prefix, variable in variables.items()}
    return parse_topology(_with_prefixes(dump_topology(topology), prefixes))


def _as_variable(topology: Topology) -> str:
    return dump_yaml(yaml.safe_load(dump_topology(topology))).replace("$", "$$")


def _complete_layout(topology: Topology) -> Layout:
    networks = guests.guest_networks(topology)
    vms = guests.vm_networks(topology, networks.values())
    return replace(build_layout(topology), guests=networks, vms=vms)


def supervised_commands(topology: Topology, environ: Mapping[str, str]) -> dict[str, list[str]]:
    """Return each program's module and arguments. `environ` may have moved subnets."""
    layout = _complete_layout(topology)
    spec = document(topology, layout=layout)
    commands = {}
    for name in _programs(topology):
        command = spec["services"][name]["command"]
        if name in topology.nodes:
            command += ["--relay-socket", str(shared_folder.FOLDER / RELAY_LOAD_SOCKET)]
        if name in topology.nodes and layout.guests:
            command += vm_switch.agent_options(layout, name, guests.FOLDER, starts_switch=False)
        if name in topology.nodes and topology.nodes[name].clock is not None:
            command += ["--clock", str(clock_path(shared_folder.FOLDER, name))]
        if name in layout.coordinators:
            marker = shared_folder.FOLDER / shared_folder.NOT_APPLIED_MARKER
            command += ["--not-applied-marker", str(marker)]
        commands[name] = command
    variables = _auxiliary_variables(spec, topology)
    prefixes = {prefix: environ.get(variable, prefix) for prefix, variable in variables.items()}
    moved: dict[str, list[str]] = _with_prefixes(commands, prefixes)
    return moved


def _programs(topology: Topology) -> list[str]:
    san = [] if topology.san is None else [SAN]
    return [*topology.all_coordinators, *topology.nodes, *san]


def _auxiliary_variables(spec: Document, topology: Topology) -> dict[str, str]:
    """Return the `prefix_variables` of the networks that the topology does not have."""
    networks = spec["networks"].items()
    return prefix_variables({name: net for name, net in networks if name not in topology.networks})


def _supervise(spec: Document, topology: Topology, layout: Layout) -> None:
    """Give each program a supervisor, and all containers one lab folder and one PID namespace."""
    services = spec["services"]
    console = services[CONSOLE]
    hosts = [*layout.nodes, *([SAN] if topology.san is not None else [])]
    host_volumes = [f"{host}:{shared_folder.HOST_VOLUMES / host}" for host in hosts]
    if witness_folder(topology, STATE):
        del services[WITNESS]  # it would put an empty witness in the place of one that is offline
        host_volumes.append(WITNESS_VOLUME)
    for name in _programs(topology):
        services[name]["command"] = [SUPERVISOR_MODULE, name]
        add_link_privileges(services[name])
    # These are healthy only once the VMs run, so none of them may wait for another's health.
    for name in (*hosts, CONSOLE):
        check = services[name]["healthcheck"]
        check["test"] = f"{shlex.join(check['test'][1:])} && test -e {readiness.MARKER}"
    healthy = {name: {"condition": "service_healthy"} for name in layout.coordinators}
    started = {name: {"condition": "service_started"} for name in hosts}
    for node in layout.nodes:
        services[node]["depends_on"] = healthy | ({SAN: started[SAN]} if topology.san else {})
    console["depends_on"] = healthy | started
    for name in (*_programs(topology), CONSOLE):
        service = services[name]
        # This implies a dependency, which `restart` obeys. One in `depends_on` would replace it.
        service["pid"] = SHARED_PIDS
        service["volumes"].append(FOLDER_VOLUME)
        if name in (SAN, CONSOLE):
            service["volumes"].append(f"{SECRET_VOLUME}:{SECRET_FOLDER}:ro")
    console["volumes"] += host_volumes
    console["environment"][FOLDER_VARIABLE] = str(shared_folder.FOLDER)
    policies = [f"{policy}:{policy}:ro" for policy in topology.policies]
    for name in {*hosts, *layout.coordinators} - layout.nodes.keys():
        services[name]["volumes"] += policies  # a supervisor reads the topology, which names them
    prefixes = {
        variable: _reference(variable, default=prefix)
        for prefix, variable in _auxiliary_variables(spec, topology).items()
    }
    services[FOLDER_SERVICE] = {
        **unprivileged_service(),
        "command": [FOLDER_MODULE],
        "network_mode": "none",
        "volumes": [FOLDER_VOLUME, *host_volumes, *policies],
        "environment": {
            "HVLAB_API": console["environment"]["HVLAB_API"],
            **prefixes,
            TOPOLOGY_VARIABLE: _as_variable(topology),
        },
    }
    spec["volumes"][FOLDER_SERVICE] = {}


def _add_vm_proxies(
    spec: Document, topology: Topology, layout: Layout, environment: Mapping[str, str]
) -> None:
    """Add a container for each VM that serves clients, if its name is a free host name."""
    services = spec["services"]
    taken = {name.lower() for name in (*services, API)}
    names = [
        name
        for name, vm in topology.vms.items()
        if guests.serves_clients(vm) and name.lower() not in taken
        if re.fullmatch(r"[A-Za-z][A-Za-z0-9-]{0,62}", name)
    ][:PROXIES_MAX]
    networks = [
        network for network in layout.guests if _spare_addresses(spec, network) >= len(names)
    ]
    for name in names if networks else ():
        # By default Docker chooses the port, so that a second lab needs no further setting.
        port = _reference(port_variable(name), default="")
        services[name] = {
            **unprivileged_service(),
            "hostname": name,
            "command": [PROXY_MODULE],
            "networks": {network: {} for network in (*networks, OPERATORS)},
            "ports": [f"127.0.0.1:{port}:{HTTP_PORT}"],
            "sysctls": dict(HOST_ONLY),
            "volumes": [FOLDER_VOLUME, f"{SECRET_VOLUME}:{SECRET_FOLDER}:ro"],
            "environment": {
                **environment,
                TOKEN_FILE_VARIABLE: str(READ_ONLY_TOKEN_FILE),
                PUBLISHED_VARIABLE: str(HTTP_PORT),
                port_variable(name): port,
            },
            "pid": SHARED_PIDS,
            "healthcheck": health_check_of(port_check(HTTP_PORT)),
        }
        _publish(services[name], topology.vms[name].ports or ())


def _add_saver(spec: Document, topology: Topology) -> None:
    services = spec["services"]
    saver = services[SAVER_SERVICE] = saver_service(topology, FOLDER_VOLUME)
    saver["pid"] = SHARED_PIDS
    saver["depends_on"][CONSOLE] = {"condition": "service_started"}
    for name in (*_programs(topology), FOLDER_SERVICE):
        services[name]["stop_grace_period"] = stop_order.GRACE_PERIOD


def _add_topology_check(spec: Document, topology: Topology) -> None:
    services = spec["services"]
    services[CHECK_SERVICE] = {
        **unprivileged_service(),
        "command": [CHECK_MODULE],
        "networks": {OPERATORS: {}},
        "volumes": [
            FOLDER_VOLUME,
            f"{SECRET_VOLUME}:{SECRET_FOLDER}:ro",
            *_source_mounts(topology),
        ],
        "environment": {
            key: services[CONSOLE]["environment"][key]
            for key in ("HVLAB_API", PROJECT_VARIABLE, *TOKEN_ENVIRONMENT)
        },
        "pid": SHARED_PIDS,
        "depends_on": {CONSOLE: {"condition": "service_started"}},
    }
    services[CHECKED_SERVICE] = {
        **unprivileged_service(),
        "deploy": {"replicas": 0},
        "network_mode": "none",
        "depends_on": {CHECK_SERVICE: {"condition": "service_completed_successfully"}},
    }


def _publish(proxy: Document, ports: Iterable[int]) -> None:
    for port in ports:
        if port != HTTP_PORT:
            proxy["ports"].append(f"127.0.0.1::{port}")
            proxy["environment"][PUBLISHED_VARIABLE] += f",{port}"


def _publish_exposed_ports(spec: Document, topology: Topology) -> None:
    """Only the host can read the images, so this is no part of `complete_document`."""
    for name, vm in topology.vms.items():
        service = spec["services"].get(name, {})
        if vm.container_image and vm.ports is None and service.get("command") == [PROXY_MODULE]:
            from lab.oci.convert import exposed_ports  # deferred: few labs need it

            try:
                _publish(service, exposed_ports(vm.container_image))
            except Refused as error:
                raise LabError(f"VM {name}: {error.message}") from None


def _spare_addresses(spec: Document, network: str) -> int:
    """Return the size of the dynamic range, without the gateway and the broadcast address."""
    (pool,) = spec["networks"][network]["ipam"]["config"]
    return IPv4Network(pool["ip_range"]).num_addresses - 2 if "ip_range" in pool else 0


def _add_vm_switch(spec: Document, layout: Layout) -> None:
    """Put the console's container on the client networks, and tell the nodes."""
    console, volume = spec["services"][CONSOLE], f"{guests.VOLUME}:{guests.FOLDER}"
    spec["volumes"][guests.VOLUME] = {}
    console["volumes"].append(volume)
    console["environment"] |= guests.SWITCH_ENVIRONMENT
    console["networks"] |= {net: {"ipv4_address": at.address} for net, at in layout.guests.items()}
    for name in layout.nodes:
        spec["services"][name]["volumes"].append(f"{volume}:ro")


def _console(topology: Topology, environment: Mapping[str, str]) -> Document:
    address = str(auxiliary_subnets(topology)[0][CONSOLE_HOST_NUMBER])
    published = f"127.0.0.1:${{HVLAB_CONSOLE_PORT:-{CONSOLE_PORT}}}"
    command = (
        CONSOLE_MODULE,
        "--no-browser",
        f"--listen={address}",
        f"--port={CONSOLE_PORT}",
        f"--public-url=http://{published}",
        f"--token-file={CONSOLE_TOKEN_FILE}",
        "--faults=docker",
    )
    health_check = port_check(CONSOLE_PORT)
    spec = program_service(topology, CONSOLE, command, {}, health_check, {OPERATORS: address})
    spec["volumes"] += _source_mounts(topology)
    return {
        **spec,
        "working_dir": str(STATE),
        "environment": {**environment, FILE_FORMAT_VARIABLE: FILE_FORMAT},
        "ports": [f"{published}:{CONSOLE_PORT}"],
    }


def _source_mounts(topology: Topology) -> list[str | Document]:
    """Return the mounts of the host's files that the topology names."""
    mounts: list[str | Document] = [f"{policy}:{policy}:ro" for policy in topology.policies]
    for source in _program_sources(topology):
        path = source.replace("$", "$$")
        mounts.append({"type": "bind", "source": path, "target": path, "read_only": True})
    return mounts


def _program_sources(topology: Topology) -> list[str]:
    sources = {vm.container_image for vm in topology.vms.values() if vm.container_image}
    sources |= {file for vm in topology.vms.values() for file in (vm.files or {}).values()}
    return sorted(sources)


def private_file_warnings(topology: Topology) -> list[str]:
    """Name the mounted files that the console's user cannot read, such as those of docker save.

    They may hold secrets, so hvlab neither changes their mode nor makes a readable copy.
    """
    warnings = []
    for source in [*_program_sources(topology), *map(str, topology.policies)]:
        with contextlib.suppress(OSError):  # whoever needs the file reports that
            mode = stat.S_IMODE(Path(source).stat().st_mode)
            if not mode & stat.S_IROTH:
                warnings.append(
                    f"warning: {source} has mode {mode:o}, and the lab's containers read it as "
                    f"another user: run chmod a+r {shlex.quote(source)}. It stays private in a "
                    "folder that only you can enter."
                )
    return warnings


def prefix_variables(networks: Document) -> dict[str, str]:
    """Map the first three numbers of each subnet to the variable that replaces them.

    Compose cannot calculate addresses, so only subnets of /24 or smaller get one.
    """
    variables: dict[str, str] = {}
    for name, network in networks.items():
        subnet = IPv4Network(network["ipam"]["config"][0]["subnet"])
        variable = f"HVLAB_{re.sub('[^A-Z0-9]', '_', name.upper())}_PREFIX"
        if subnet.prefixlen >= 24 and variable not in variables.values():
            variables.setdefault(str(subnet.network_address).rpartition(".")[0], variable)
    return variables


def _reference(variable: str, default: str) -> str:
    return f"${{{variable}:-{default}}}"


def _with_prefixes(value: Any, prefixes: Mapping[str, str]) -> Any:
    """Replace the first three numbers of every address in `value`, if `prefixes` has them."""
    if isinstance(value, str):
        pattern = r"(?<![\d.])\d+\.\d+\.\d+(?=\.\d)"
        return re.sub(pattern, lambda match: prefixes.get(match[0], match[0]), value)
    if isinstance(value, list):
        return [_with_prefixes(item, prefixes) for item in value]
    if isinstance(value, dict):
        return {key: _with_prefixes(item, prefixes) for key, item in value.items()}
    return value


def compose_text(
    topology: Topology, source: str, console: bool = False, build_context: str | None = None
) -> str:
    """Return the compose file, headed by the command that regenerates it from `source`.

    Raises NotEmulated for a key that the file's lab would not apply.
    """
    require_emulated(topology, COMPOSE if console or build_context is not None else PLAIN_COMPOSE)
    command = advise("topology compose", source)
    if build_context is not None:
        command += f" --build {build_context}"
    elif console:
        command += " --console"
    else:
        return f"# Made by: {command}\n{dump_yaml(plain_document(topology))}"
    spec = complete_document(topology, build_context, has_vm_proxies=True)
    _publish_exposed_ports(spec, topology)
    file = Path(source)
    if build_context == ".." and _is_read_by_build(file):
        _follow_file(spec, topology, file.name)
        advice = f"To change the lab, edit {file.name} and run docker compose up."
    else:
        advice = "This file has a copy of the topology. After an edit, run that command again."
    return f"# Made by: {command}\n# {advice}\n\n{_readable(spec, topology)}"


def _is_read_by_build(file: Path) -> bool:
    """The Dockerfile copies the YAML files of its own folder."""
    is_in_folder = all(file.with_name(name).is_file() for name in ("Dockerfile", "run.yaml"))
    return is_in_folder and file.suffix == ".yaml" and not file.is_symlink()


def _readable(spec: Document, topology: Topology) -> str:
    services = spec["services"]
    services[FOLDER_SERVICE] = services.pop(FOLDER_SERVICE)  # last, because it is the longest
    ours = [name for name, service in services.items() if service["image"] == IMAGE]
    groups = [
        Group("hvlab", "All of hvlab's containers run one image.", ours),
        Group(
            "program",
            "A supervisor shapes the container's links and injects faults. Its program runs "
            "unprivileged, with the arguments that follow from the topology in lab_folder.",
            _programs(topology),
        ),
        Group("node", "A node is healthy once the VMs that should run do.", list(topology.nodes)),
    ]
    comments = {
        next(iter(topology.all_coordinators)): "Runs quorum and failover, and serves the API.",
        CONSOLE: "Forms the cluster on the first start. Has the web console, the hvlab command and "
        "the VM switch.",
        FOLDER_SERVICE: "Starts first: it prepares the folder, owns the process ids that the "
        "others share, and delays their packets.",
        SAVER_SERVICE: "Stops first, and saves the running VMs. They resume at the next start.",
        CHECK_SERVICE: "Runs at each `up`, and fails if a change of the topology was not applied.",
        CHECKED_SERVICE: "Starts nothing. It makes `up --wait` wait for the result of lab_check.",
        BASE_SERVICE: "Starts nothing. It keeps the base image, so that builds need no registry.",
        "networks": "Containers of your own get their addresses from ip_range.",
    }
    for name in ours:
        if services[name].get("command") == [PROXY_MODULE]:
            comments[name] = f"Forwards clients to the VM {name}, on whichever node it runs."
    return dump_readable(spec, groups, comments)

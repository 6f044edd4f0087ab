"""What `make compose-test` checks of another user of the host: no API, and no way to the SAN."""

import json
import os
import socket
from pathlib import Path
from urllib.parse import urlsplit

from cli.docker_commands import HTTP_PORT
from lab.containers.complete_file import CONSOLE_PORT
from lab.containers.compose_file import CONSOLE
from lab.containers.published import api_urls
from lab.containers.stores import CLIENT_PORT, members
from lab.net.compose.docker import container, network, project_objects, run_command
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.netns.naming import OPERATORS
from lab.topology.san import SAN
from tests.compose.clients import REDIS_PING, REDIS_PORT, WEB
from tests.compose.project import Project, expect
from tests.support.other_user import ask, other_users_socket

CONNECT_TIMEOUT_S = 5.0
NEW_VM = b'{"name": "intruder", "memory": "1MiB"}'
CREATE_VM = (
    b"POST /api/v1/vms HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n"
    b"Content-Length: %d\r\n\r\n%s" % (len(NEW_VM), NEW_VM)
)


def check_other_user(project: Project) -> None:
    published = [urlsplit(url) for url in api_urls().split(",")]
    apis = [(url.hostname or "", url.port or 0) for url in published]
    for name in project.topology.all_coordinators:
        apis.append((_addresses(name)[network(OPERATORS)], DEFAULT_PORTS.api))
    for api in apis:
        reply = ask(_socket(), api, CREATE_VM)
        expect(f"the answer to another user at {api}", reply[:12], b"HTTP/1.1 401")

    ports = {member.name: CLIENT_PORT for member in members(project.topology)}
    if project.topology.san is not None:
        ports[SAN] = DEFAULT_PORTS.iscsi
    for service, port in ports.items():
        for name, address in _addresses(service).items():
            is_reached = _connects(_bridge(name), address, port)
            expect(f"whether another user reaches {service} on {name}", is_reached, False)

    # The same probe does connect where the host has a route.
    console = _addresses(CONSOLE)[network(OPERATORS)]
    is_reached = _connects(_bridge(network(OPERATORS)), console, CONSOLE_PORT)
    expect("whether the probe reaches the console", is_reached, True)

    proxy = _addresses(WEB)[network(OPERATORS)]
    reply = ask(_socket(), (proxy, HTTP_PORT), b"GET / HTTP/1.0\r\n\r\n")
    expect(f"the answer at the published port of {WEB}", reply[:5], b"HTTP/")
    reply = ask(_socket(), (proxy, REDIS_PORT), REDIS_PING)
    expect(f"the answer to another user at the Redis port of {WEB}", reply, b"")

    routes = Path("/proc/net/route").read_text(encoding="ascii").split()
    routed = [
        name for name in project_objects("network", form="{{.Name}}") if _bridge(name) in routes
    ]
    expect("the networks to which the host has a route", routed, [network(OPERATORS)])
    project.note("another user can neither use the API nor reach the SAN")


def _socket() -> socket.socket:
    """Only root can act as another user. No container can tell the host's users apart anyway."""
    return other_users_socket() if os.geteuid() == 0 else socket.socket()


def _connects(bridge: str, address: str, port: int) -> bool:
    """Any user may bind a socket to a device, which needs no route. It also keeps the probe from
    leaving by the default route.
    """
    with _socket() as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, bridge.encode())
        sock.settimeout(CONNECT_TIMEOUT_S)
        return sock.connect_ex((address, port)) == 0


def _addresses(service: str) -> dict[str, str]:
    """Return a container's addresses, by Docker's names of the networks."""
    (details,) = json.loads(run_command(["docker", "inspect", container(service)]))
    networks = details["NetworkSettings"]["Networks"]
    return {name: settings["IPAddress"] for name, settings in networks.items()}


def _bridge(name: str) -> str:
    return "br-" + run_command(["docker", "network", "inspect", "--format", "{{.Id}}", name])[:12]

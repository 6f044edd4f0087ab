"""The container of a named client in a Compose lab.

It has no network of Docker's, and reaches the VM switch through the console's volumes. Each program
of the client is a further container, which shares its network and its process ids.
"""

import contextlib
import json
from collections.abc import Iterator
from dataclasses import asdict, replace

from lab.common.errors import LabError
from lab.net.compose.docker import run_command
from lab.net.fabric.client_registry import RunningClient, name_in_use
from lab.net.named_clients.plan import ClientRequest
from protocol.client.io.batch import Command
from protocol.client.named_clients import ClientEntry
from protocol.vm_switch import CLIENT_NAME_SERVER

IMAGE_LABEL = "hvlab.client.image"


def _container_name(console: str, client: str) -> str:
    return f"hvlab-client-{console[:12]}-{client.lower()}"


def find_entry(console: str, client: str) -> ClientEntry | None:
    """Return the way into a client of the lab that has this console, if it runs."""
    wanted = _container_name(console, client)
    form = f'{{{{.Names}}}} {{{{.Label "{IMAGE_LABEL}"}}}}'
    listed = run_command(["docker", "ps", f"--filter=label={IMAGE_LABEL}", "--format", form])
    for line in listed.splitlines():
        container, _, image = line.partition(" ")
        if container == wanted:
            return ClientEntry(container=container, image=image)
    return None


@contextlib.contextmanager
def client_container(console: str, request: ClientRequest, image: str) -> Iterator[RunningClient]:
    """Hold a client whose programs come from `image`, or else from the lab's. Raises LabError."""
    if find_entry(console, request.name):
        raise name_in_use(request.name)
    lab_image = run_command(["docker", "inspect", "--format={{.Image}}", console])
    entry = ClientEntry(container=_container_name(console, request.name), image=image or lab_image)
    holder = Command(
        [
            *("docker", "run", "--rm", "--interactive", f"--name={entry.container}"),
            f"--label={IMAGE_LABEL}={entry.image}",
            f"--hostname={request.name}",
            "--network=none",
            f"--dns={CLIENT_NAME_SERVER}",
            "--dns-search=.",
            "--sysctl=net.ipv4.conf.all.route_localnet=1",
            *("--user=root", "--cap-drop=ALL", "--security-opt=no-new-privileges:true"),
            *(f"--cap-add={name}" for name in ("NET_ADMIN", "NET_RAW", "SETUID", "SETGID")),
            f"--volumes-from={console}",
            lab_image,
            "lab.containers.client_service",
        ]
    )
    try:
        yield replace(RunningClient.from_dict(holder.ask(json.dumps(asdict(request)))), entry=entry)
    finally:
        holder.end()


def refuse_image(image: str) -> None:
    if image:
        raise LabError(
            "only the client of a Compose lab has an image: leave it out, and the client runs the "
            "programs of this machine"
        )

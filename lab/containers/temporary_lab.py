"""A lab like that of `docker compose up`, on free subnets, for one test, scenario or chaos run."""

import contextlib
import functools
import json
import os
import random
import subprocess
from collections.abc import Callable, Iterator
from ipaddress import IPv4Network
from pathlib import Path

from lab.common.errors import LabError
from lab.containers import image, stores
from lab.containers.complete_file import complete_document, prefix_variables
from lab.containers.compose_file import document
from lab.containers.compose_yaml import dump_yaml
from lab.net.compose import engine
from lab.net.compose.docker import (
    FOLDER,
    IMAGE,
    LAB_LABEL,
    check_engine,
    compose_files,
    image_overrides,
    is_engine_running,
    list_labelled,
    remove,
    run_command,
    succeeds,
)
from lab.net.fabric.layout import COMPOSE
from lab.topology.topology import Topology

SERVICE_LABEL = "com.docker.compose.service"


class TemporaryLab:
    """Change `services` before `start`. They publish no port."""

    def __init__(self, topology: Topology, folder: Path, project: str) -> None:
        self._topology = topology
        self._logs = folder / "logs"
        self._project = project
        self._label = f"{LAB_LABEL}={folder}"
        self._spec = complete_document(topology)
        self.services = self._spec["services"]
        for service in self.services.values():
            service.pop("ports", None)
        label = {LAB_LABEL: str(folder).replace("$", "$$")}  # Compose interpolates a single $
        for kind in ("services", "networks", "volumes"):
            for item in self._spec[kind].values():
                item["labels"] = item.get("labels", {}) | label

    def start(self) -> None:
        self._logs.mkdir(exist_ok=True)
        file = self._logs / "compose.yaml"
        file.write_text(dump_yaml(self._spec), encoding="utf-8")
        variables = {**_free_prefixes(self._topology), "COMPOSE_PROJECT_NAME": self._project}
        compose_files(self._project, [file], "up", "--detach", variables=variables)

    def container(self, service: str) -> str:
        return list_labelled("container", self._label, f"{SERVICE_LABEL}={service}")[0]

    def save_logs(self) -> None:
        form = f'{{{{.ID}}}} {{{{.Label "{SERVICE_LABEL}"}}}}'
        for container, name in map(str.split, list_labelled("container", self._label, form=form)):
            with (self._logs / f"{name}.log").open("wb") as log:
                subprocess.run(["docker", "logs", container], stdout=log, stderr=log, check=False)

    def remove(self) -> None:
        remove(self._label)


def _free_prefixes(topology: Topology) -> dict[str, str]:
    """Move the subnets to unused ones, at random, so that labs can start side by side."""
    from lab.net.netns.provision import used_interfaces_and_routes  # deferred: loads netlink

    _, routes = used_interfaces_and_routes()
    taken = [*_docker_subnets(), *map(IPv4Network, routes)]
    taken = [subnet for subnet in taken if subnet.prefixlen > 8]  # not a VPN's route to all of 10/8
    prefixes = [f"10.{second}.{third}" for second in range(100, 190) for third in range(256)]
    free = (
        prefix
        for prefix in random.sample(prefixes, len(prefixes))
        if not any(IPv4Network(f"{prefix}.0/24").overlaps(subnet) for subnet in taken)
    )
    variables = prefix_variables(document(topology)["networks"]).values()
    return dict(zip(variables, free, strict=False))


def _docker_subnets() -> dict[IPv4Network, str]:
    """Return the engine's IPv4 subnets, with the names of their networks."""
    subnets = {}
    for network_id in run_command(["docker", "network", "ls", "--quiet"]).split():
        with contextlib.suppress(LabError):  # another lab has just removed it
            (network,) = json.loads(run_command(["docker", "network", "inspect", network_id]))
            for pool in network["IPAM"]["Config"] or ():
                if ":" not in pool["Subnet"]:
                    subnets[IPv4Network(pool["Subnet"])] = network["Name"]
    return subnets


def provide_image(note: Callable[[str], None]) -> None:
    check_engine()
    if (FOLDER / "Dockerfile").exists() or os.environ.get("HVLAB_IMAGE"):
        image.ensure_image(note)
    elif not succeeds("docker", "image", "inspect", IMAGE):
        raise LabError(
            f"there is no image {IMAGE!r}: run docker compose build in the folder compose of "
            "hvlab's source, or set HVLAB_IMAGE"
        )


@functools.cache
def has_etcd_and_powershell() -> tuple[bool, bool]:
    """Return whether a lab's containers can run each."""
    variables = {**image_overrides(), **os.environ}
    etcd = variables.get("HVLAB_ETCD_IMAGE") or stores.DEFAULT_IMAGE
    has_etcd = succeeds("docker", "image", "inspect", etcd) or succeeds("docker", "pull", etcd)
    options = ("--rm", "--network", "none", "--entrypoint", "bash")
    ours = variables.get("HVLAB_IMAGE") or IMAGE
    return has_etcd, succeeds("docker", "run", *options, ours, "-c", "command -v pwsh")


@contextlib.contextmanager
def engine_for(fabric: str, note: Callable[[str], None]) -> Iterator[None]:
    """For the compose fabric, provide the image, and a private engine if none is running."""
    with contextlib.ExitStack() as stack:
        if fabric == COMPOSE and is_engine_running():
            provide_image(note)
        elif fabric == COMPOSE:
            stack.enter_context(engine.ready_engine(note))
            image.ensure_image(note)
        yield

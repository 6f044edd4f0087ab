"""Gives a test an address at which its own process reaches a port of a Linux VM."""

import sys
import threading
from collections.abc import Callable
from ipaddress import ip_address
from typing import Any

from hvlab._shared import SERVICES, Command, Site, child_environment, in_thread
from hvlab.errors import Refused, is_expected
from hvlab.state import Vm

__tracebackhide__ = is_expected

FORWARDER = (sys.executable, "-m", "lab.commands.port_forward")
SERVICE_NAMES = {str(port): name for name, port in SERVICES.items()}


def find_port(vm: Vm, port: int | str) -> str:
    """Return the key of `vm.ports`. Raises `Refused`."""
    for name in (str(port), SERVICE_NAMES.get(str(port), "")):
        if name in vm.ports:
            return name
    if not vm.ports:
        raise Refused(f"{vm.name} has no ports: it must be a Linux VM on a client network")
    known = ", ".join(vm.ports)
    raise Refused(f"{vm.name} has no port {port}, only {known}: create it with ports=[{port}]")


class PortProbe:
    """Asks the VM switch whether a port listens. `port` is a key of the VM's `ports`."""

    def __init__(self, find_site: Callable[[], Site], address: str, port: str) -> None:
        self._find_site = find_site
        numbers = {name: number for number, name in SERVICE_NAMES.items()}
        self._words = ("probe", address, numbers.get(port, port))
        self._observer: Command | None = None

    async def ask(self) -> bool:
        reply = await self._ask(*self._words)
        return bool(reply["listens"])

    async def is_up_to_date(self, vm: str) -> bool:
        """Return whether the guest has followed each fault and heal, and has set its clock."""
        reply = await self._ask("up-to-date", vm)
        return bool(reply["is_up_to_date"])

    async def _ask(self, *words: str) -> Any:
        site = await in_thread(self._find_site)
        observer = self._observer = self._observer or site.observer()
        return await in_thread(lambda: observer.ask(*words))

    def end(self) -> None:
        if self._observer is not None:
            self._observer.kill()
            self._observer = None


class PortForwards:
    """The processes that lead into a lab's network namespace or its containers."""

    def __init__(self) -> None:
        self._commands: list[Command] = []
        self._ports: dict[str, int] = {}
        self._lock = threading.Lock()

    def reach(self, site: Site, vm: str, endpoint: str) -> tuple[str, int]:
        """Return the host and the port for this process. Blocks."""
        address, _, port = endpoint.rpartition(":")
        if ip_address(address).is_loopback and not site.container:
            return address, int(port)
        with self._lock:
            if endpoint not in self._ports:
                # Only a process without threads can enter the namespaces of a rootless lab.
                env = {**(site.env or child_environment()), "OPENBLAS_NUM_THREADS": "1"}
                command = Command(FORWARDER, env)
                self._commands.append(command)
                reply = command.ask(site.name, site.container, vm, address, port)
                self._ports[endpoint] = reply["port"]
            return "127.0.0.1", self._ports[endpoint]

    def end(self) -> None:
        self._ports.clear()
        while self._commands:
            self._commands.pop().kill()

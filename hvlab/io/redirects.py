"""Redirects this process's connections for a Linux VM's name or own address to that VM.

It replaces functions of the module `socket`, for as long as any lab has asked for it.
"""

import errno
import socket
import threading
from collections.abc import Callable, Mapping, Sequence
from ipaddress import IPv4Address
from typing import Any, NoReturn
from weakref import WeakKeyDictionary

from hvlab._plugin.names import REFUSED
from hvlab._plugin.notes import warn
from hvlab._shared import guest_address, host_label, is_held_by_host
from hvlab.io.guest_ports import SERVICE_NAMES

Row = Mapping[str, Any]
Endpoint = tuple[str, int]
Function = Callable[..., Any]


class Redirects:
    """One lab's VMs. `read_vms` returns the API's rows, and `reach` is `PortForwards.reach`."""

    def __init__(
        self, read_vms: Callable[[], Sequence[Row] | None], reach: Callable[[str, str], Endpoint]
    ) -> None:
        self._read_vms = read_vms
        self.reach = reach
        self._by_host: dict[str, Row] = {}
        self._asked_for: set[str] = set()

    def learn(self, vms: Sequence[Row]) -> None:
        self._by_host = {
            host: vm
            for vm in vms
            if vm["guest"] == "linux" and vm["address"]
            for host in _hosts(vm)
        }

    def find(self, host: str) -> Row | None:
        """The API is asked once for each unknown host, which may be the API's own."""
        host = host.lower().removesuffix(".")
        if host not in self._by_host and host not in self._asked_for and _may_be_guest(host):
            self._asked_for.add(host)
            if vms := self._read_vms():
                self.learn(vms)
        return self._by_host.get(host)

    def endpoint(self, vm: Row, port: int) -> Endpoint:
        key = str(port) if str(port) in vm["ports"] else SERVICE_NAMES.get(str(port), "")
        if key not in vm["ports"]:
            _refuse(f"{vm['name']} has no port {port}: create it with ports=[{port}]")
        return self.reach(vm["name"], vm["ports"][key])

    def with_current_ports(self, vm: Row) -> Row:
        """Read the VM again if a server of the host has taken one of its ports while it was off."""
        ports = [int(endpoint.rpartition(":")[2]) for endpoint in vm["ports"].values()]
        if vm["proxied"] and any(map(is_held_by_host, ports)) and (vms := self._read_vms()):
            self.learn(vms)
        return self._by_host.get(vm["name"].lower(), vm)


_active: list[Redirects] = []
_replaced: WeakKeyDictionary[Function, Function] = WeakKeyDictionary()
"""For each of our replacements, the function that it calls. That may be somebody else's patch."""

_lock = threading.Lock()


def begin(redirects: Redirects) -> None:
    with _lock:
        _active.append(redirects)
    renew()


def renew() -> None:
    """Replace each function that is not ours, because a plugin may have restored the original.

    It may also have wrapped ours, which does no harm: a second redirection changes nothing.
    """
    with _lock:
        for owner, name, redirect in _PATCHES if _active else ():
            current = getattr(owner, name)
            if current not in _replaced:
                replacement = _replacement(current, redirect)
                _replaced[replacement] = current
                setattr(owner, name, replacement)


def end(redirects: Redirects) -> None:
    """Restore the module. A replacement that somebody else has wrapped stays, and does nothing."""
    with _lock:
        _active.remove(redirects)
        for owner, name, _ in () if _active else _PATCHES:
            if (current := getattr(owner, name)) in _replaced:
                setattr(owner, name, _replaced[current])


def _replacement(current: Function, redirect: Function) -> Function:
    def replacement(*args: Any, **kwargs: Any) -> Any:
        return redirect(current, *args, **kwargs)

    return replacement


def _stand_in(vm: Row) -> str:
    """Return an address for a VM that only the replaced `connect` accepts.

    Linux refuses TCP to a multicast address, whereas any in 127/8 may lead to a server of the host.
    """
    return f"239.{vm['address'].partition('.')[2]}"


def _hosts(vm: Row) -> list[str]:
    names = [vm["name"].lower(), host_label(vm["name"]).lower()]
    return [*names, vm["address"], str(guest_address(vm["address"])), _stand_in(vm)]


def _may_be_guest(host: str) -> bool:
    try:
        address = IPv4Address(host)
    except ValueError:
        return host not in ("", "localhost") and ":" not in host
    return address.is_private and not address.is_loopback and not address.is_unspecified


def _find(host: object) -> tuple[Redirects, Row] | None:
    """Raises OSError for an address that only a guest could have, if none has it."""
    if isinstance(host, bytes):
        host = host.decode(errors="replace")
    if not isinstance(host, str):
        return None
    for redirects in reversed(_active):
        if vm := redirects.find(host):
            return redirects, vm
    if _active and host.startswith("10.127."):
        _refuse(f"no Linux VM has the address {host}")
    return None


def _refuse(reason: str) -> NoReturn:
    warn(REFUSED, reason)
    raise ConnectionRefusedError(errno.ECONNREFUSED, reason)


def _translate(host: Any, port: int) -> Endpoint:
    known = _find(host)
    if known is None:
        return host, port
    redirects, vm = known
    vm = redirects.with_current_ports(vm)
    if (endpoint := f"{host}:{port}") in vm["ports"].values():  # the port is that for clients
        return redirects.reach(vm["name"], endpoint)
    reached = redirects.endpoint(vm, port)
    if reached[0] == vm["address"] and is_held_by_host(reached[1]):
        _refuse(f"a server of this machine has taken port {reached[1]} of {vm['name']}: end it")
    return reached


def _getaddrinfo(original: Function, host: Any, port: Any, *args: Any, **kwargs: Any) -> Any:
    """A client may keep only the address and connect from C, as psycopg does. So the port stays."""
    if known := _find(host):
        _, vm = known
        number = int(port) if str(port).isdecimal() else 0
        is_direct = number and _translate(host, number) == (vm["address"], number)
        host = vm["address"] if is_direct else _stand_in(vm)
    return original(host, port, *args, **kwargs)


def _gethostbyname(original: Function, host: Any) -> Any:
    known = _find(host)
    return original(_stand_in(known[1]) if known else host)


def _destination(sock: socket.socket, address: Any) -> Any:
    if sock.family != socket.AF_INET or not isinstance(address, tuple) or len(address) != 2:
        return address
    if sock.type != socket.SOCK_STREAM and (known := _find(address[0])):
        _refuse(f"only TCP leads from a test to {known[1]['name']}: send from another Linux VM")
    return _translate(*address)


def _bind(method: Function, sock: socket.socket) -> Any:
    """Return what `sock.method` would be. A mock is not bound to the socket."""
    return method.__get__(sock) if hasattr(type(method), "__get__") else method


def _connect(original: Function, sock: socket.socket, address: Any) -> Any:
    return _bind(original, sock)(_destination(sock, address))


def _connect_ex(original: Function, sock: socket.socket, address: Any) -> Any:
    try:
        destination = _destination(sock, address)
    except ConnectionRefusedError as error:
        return error.errno
    return _bind(original, sock)(destination)


def _sendto(original: Function, sock: socket.socket, data: Any, *flags_and_address: Any) -> Any:
    *flags, address = flags_and_address
    return _bind(original, sock)(data, *flags, _destination(sock, address))


_PATCHES: Sequence[tuple[object, str, Function]] = (
    (socket, "getaddrinfo", _getaddrinfo),
    (socket, "gethostbyname", _gethostbyname),
    (socket.socket, "connect", _connect),
    (socket.socket, "connect_ex", _connect_ex),
    (socket.socket, "sendto", _sendto),
)

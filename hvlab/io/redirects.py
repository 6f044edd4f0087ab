"""Redirects this process's connections for a Linux VM's name or own address to that VM.

It replaces functions of the module `socket`, for as long as any lab has asked for it.
"""

import errno
import socket
import threading
from collections.abc import Callable, Mapping, Sequence
from ipaddress import IPv4Address
from typing import Any, NoReturn

from hvlab._plugin.names import REFUSED
from hvlab._plugin.notes import warn
from hvlab._shared import guest_address
from hvlab.io.guest_ports import SERVICE_NAMES

"""Where a VM has the address 127.A.B.C, its guest has 10.127.B.C."""

Row = Mapping[str, Any]
Endpoint = tuple[str, int]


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


_active: list[Redirects] = []
_originals: dict[str, Any] = {}
_lock = threading.Lock()


def begin(redirects: Redirects) -> None:
    with _lock:
        if not _active:
            for name, replacement in _FUNCTIONS.items():
                _originals[name] = getattr(socket, name)
                setattr(socket, name, replacement)
            for name, replacement in _METHODS.items():
                _originals[name] = getattr(socket.socket, name)
                setattr(socket.socket, name, replacement)
        _active.append(redirects)


def end(redirects: Redirects) -> None:
    """Restore the module, except where somebody else has replaced a function since."""
    with _lock:
        _active.remove(redirects)
        if _active:
            return
        for owner, replacements in ((socket, _FUNCTIONS), (socket.socket, _METHODS)):
            for name, replacement in replacements.items():
                if getattr(owner, name) is replacement:
                    setattr(owner, name, _originals[name])


def _hosts(vm: Row) -> list[str]:
    label = "".join(c if c.isascii() and c.isalnum() else "-" for c in vm["name"])
    address = IPv4Address(vm["address"])
    own = guest_address(vm["address"])
    return [vm["name"].lower(), label[:63].strip("-").lower(), str(address), str(own)]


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
    if (endpoint := f"{host}:{port}") in vm["ports"].values():  # the port is that for clients
        return redirects.reach(vm["name"], endpoint)
    return redirects.endpoint(vm, port)


def _loopback_address(host: Any) -> Any:
    """Return the address for a name without a port. Only one in 127/8 is safe to hand out."""
    known = _find(host)
    if known is None:
        return host
    _, vm = known
    if not IPv4Address(vm["address"]).is_loopback:
        reason = f"on this fabric, {vm['name']} can be looked up only together with a port"
        warn(REFUSED, reason)
        raise socket.gaierror(socket.EAI_NONAME, reason)
    return vm["address"]


def _getaddrinfo(host: Any, port: Any, *args: Any, **kwargs: Any) -> Any:
    if str(port).isdecimal() and int(port):
        host, port = _translate(host, int(port))
    else:
        host = _loopback_address(host)
    return _originals["getaddrinfo"](host, port, *args, **kwargs)


def _gethostbyname(host: Any) -> Any:
    return _originals["gethostbyname"](_loopback_address(host))


def _destination(sock: socket.socket, address: Any) -> Any:
    if sock.family != socket.AF_INET or not isinstance(address, tuple) or len(address) != 2:
        return address
    if sock.type != socket.SOCK_STREAM and (known := _find(address[0])):
        _refuse(f"only TCP leads from a test to {known[1]['name']}: send from another Linux VM")
    return _translate(*address)


def _connect(sock: socket.socket, address: Any) -> Any:
    return _originals["connect"](sock, _destination(sock, address))


def _connect_ex(sock: socket.socket, address: Any) -> Any:
    try:
        destination = _destination(sock, address)
    except ConnectionRefusedError as error:
        return error.errno
    return _originals["connect_ex"](sock, destination)


def _sendto(sock: socket.socket, data: Any, *flags_and_address: Any) -> Any:
    *flags, address = flags_and_address
    return _originals["sendto"](sock, data, *flags, _destination(sock, address))


_FUNCTIONS: Mapping[str, Any] = {"getaddrinfo": _getaddrinfo, "gethostbyname": _gethostbyname}
_METHODS: Mapping[str, Any] = {"connect": _connect, "connect_ex": _connect_ex, "sendto": _sendto}

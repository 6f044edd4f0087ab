"""The available fabrics, by the name used in `hvlab up --fabric` and lab.json.

Each is imported when it is first used, because most commands need one of them or none.
"""

from collections.abc import Callable, Mapping
from types import MappingProxyType

from lab.net.fabric.layout import COMPOSE, Fabric


def _loopback() -> Fabric:
    from lab.net.loopback.fabric import Loopback

    return Loopback()


def _netns() -> Fabric:
    from lab.net.netns.fabric import NetnsFabric

    return NetnsFabric()


def _compose() -> Fabric:
    from lab.net.compose.fabric import ComposeFabric

    return ComposeFabric()


FABRICS: Mapping[str, Callable[[], Fabric]] = MappingProxyType(
    {"loopback": _loopback, "netns": _netns, COMPOSE: _compose}
)

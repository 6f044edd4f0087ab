"""The available fabrics, by the name used in `hvlab up --fabric` and lab.json."""

from collections.abc import Callable, Mapping
from types import MappingProxyType

from lab.containers.fabric import ComposeFabric
from lab.net.fabric.layout import COMPOSE, Fabric
from lab.net.fabric.loopback import Loopback
from lab.net.netns.fabric import NetnsFabric

FABRICS: Mapping[str, Callable[[], Fabric]] = MappingProxyType(
    {"loopback": Loopback, "netns": NetnsFabric, COMPOSE: ComposeFabric}
)

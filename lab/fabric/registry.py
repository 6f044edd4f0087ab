"""The available fabrics, by the name used in `hvlab up --fabric` and lab.json."""

from collections.abc import Callable, Mapping
from types import MappingProxyType

from lab.containers.fabric import ComposeFabric
from lab.fabric.layout import COMPOSE, Fabric
from lab.fabric.loopback import Loopback
from lab.netns.fabric import NetnsFabric

FABRICS: Mapping[str, Callable[[], Fabric]] = MappingProxyType(
    {"loopback": Loopback, "netns": NetnsFabric, COMPOSE: ComposeFabric}
)

"""The available fabrics, by the name used in `hvlab up --fabric` and lab.json."""

from collections.abc import Callable, Mapping
from types import MappingProxyType

from lab.containers.fabric import Compose
from lab.fabric.layout import COMPOSE, Fabric
from lab.fabric.loopback import Loopback
from lab.netns.fabric import Netns

FABRICS: Mapping[str, Callable[[], Fabric]] = MappingProxyType(
    {"loopback": Loopback, "netns": Netns, COMPOSE: Compose}
)

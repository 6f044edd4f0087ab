"""The panes of the console: pure functions from the cluster's state to a `Pane`."""

from typing import TYPE_CHECKING

from console.model.banners import banners
from console.model.menus import MENUS
from console.views import cluster, events, networks, nodes, storage, vms

if TYPE_CHECKING:
    from console.frame.registry import Registry

PANES = {
    "root": cluster.root,
    "cluster": cluster.summary,
    "services": vms.services,
    "vm": vms.vm,
    "nodes": nodes.nodes,
    "node": nodes.node,
    "volumes": storage.volumes,
    "volume": storage.volume,
    "storage": storage.disks,
    "disk": storage.disk,
    "networks": networks.networks,
    "network": networks.network,
    "events": events.events,
}


def install(registry: "Registry") -> None:
    for kind, build in PANES.items():
        registry.add_pane(kind, build)
    for kind, provider in MENUS.items():
        registry.add_menu(kind, provider)
    registry.add_banner(banners)

"""The list from which the wizards select servers."""

from collections.abc import Collection, Sequence
from functools import partial

from nicegui import ui

from cli.errors import UsageError
from cli.paths import path
from console.frame.dialog import Dialog, button
from console.frame.fields import CheckList
from console.model.state import Data
from console.server.changes import Change, in_turn

INSTALL = "Install Failover Clustering on the selected servers"


def _remark(server: Data) -> str:
    if server["member"]:
        return f"{server['edition']}, in the cluster"
    feature = "" if server["failover_clustering"] else ", Failover Clustering is not installed"
    return f"{server['edition']}{feature}"


class ServerList:
    """Check boxes for servers, and a button that installs the feature where it is missing."""

    def __init__(self, dialog: Dialog, servers: Sequence[Data], ticked: Collection[str]) -> None:
        self._dialog = dialog
        self._servers = {row["node"]: row for row in servers}
        remarks = {name: _remark(row) for name, row in self._servers.items()}
        empty = "There is no such server: every connected one belongs to a cluster."
        self._list = CheckList("Servers", remarks, ticked, empty, api="node nodes")
        with ui.element().classes("hv-row") as self._offer:
            button(INSTALL, lambda: dialog.act(INSTALL, self._install))
        self._offer.visible = bool(self._lacking(self._servers))

    def require(self) -> list[str]:
        return self._list.require("server")

    def require_installed(self) -> list[str]:
        """Like `require`, for servers that are to become nodes."""
        if lacking := self._lacking(self.require()):
            raise UsageError(f"Servers: {', '.join(lacking)} cannot join yet. Click {INSTALL}.")
        return self.require()

    def _lacking(self, names: Collection[str]) -> list[str]:
        return [name for name in names if not self._servers[name]["failover_clustering"]]

    async def _install(self) -> None:
        async def install(name: str) -> None:
            where, body = path("nodes", name, "installation"), {"failover_clustering": True}
            self._servers[name] = await self._dialog.page.api.patch(where, body)
            self._list.remarks[name].text = _remark(self._servers[name])

        changes = [
            Change(f"install the feature on {name}", partial(install, name))
            for name in self._lacking(self.require())
        ]
        await in_turn(self._dialog.page.api, changes)
        self._offer.visible = bool(self._lacking(self._servers))

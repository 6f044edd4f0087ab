"""Routes and handlers for virtual switches and ranges of MAC addresses."""

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.models import DryRunQuery
from coordinator.io.api.route import (
    CREATED,
    MISDIRECTED,
    NOT_FOUND,
    OK,
    Call,
    Reply,
    error,
    refusal_reply,
    route,
)
from coordinator.networks.io.adapter_schemas import (
    NO_CHANGE,
    AdapterBody,
    MacRange,
    MacRangeBody,
    NodeSwitch,
    SwitchNamed,
    VirtualSwitchBody,
)
from coordinator.networks.io.schemas import VirtualSwitch
from coordinator.networks.switch_plans import (
    Changes,
    RemoveSwitch,
    SetHostAdapter,
    SetMacRange,
    SetSwitch,
)
from coordinator.preconditions import unknown_node
from coordinator.status.adapters import node_switches_data
from protocol.error_codes import ErrorCode
from protocol.names import NodeName
from protocol.naming import same_name

HOST_ADAPTERS = "/nodes/{node}/switches/{switch}/adapters"


class SwitchHandlers:
    def __init__(self, core: CoreClient) -> None:
        self._core = core

    @route("GET", "/nodes/{node}/switches", list[NodeSwitch], errors=(NOT_FOUND, MISDIRECTED))
    async def node_switches(self, call: Call) -> Reply:
        """List the virtual switches of a node; none while it is not connected."""
        state, node = self._core.snapshot.state, NodeName(call.path_params["node"])
        if node not in state.cache.nodes:
            return refusal_reply(unknown_node(state, node))
        return self._core.reported(node_switches_data(state, node))

    @route("POST", "/nodes/{node}/switches", NodeSwitch, CREATED, body=VirtualSwitchBody)
    async def create_switch(self, call: Call) -> Reply:
        """Create a virtual switch on a node."""
        request = SetSwitch(NodeName(call.path_params["node"]), None, call.body.changes())
        return await self._change_switch(request, CREATED)

    @route("PATCH", "/nodes/{node}/switches/{switch}", NodeSwitch, body=VirtualSwitchBody)
    async def set_switch(self, call: Call) -> Reply:
        """Change or rename a virtual switch."""
        node, name = NodeName(call.path_params["node"]), call.path_params["switch"]
        if not (changes := call.body.changes()):
            return error(ErrorCode.BAD_REQUEST, NO_CHANGE)
        return await self._change_switch(SetSwitch(node, name, changes), OK)

    async def _change_switch(self, request: SetSwitch, status: int) -> Reply:
        name = str(dict(request.changes).get("name", request.name))
        return await self._reply_with_switch(request, name, status)

    async def _reply_with_switch(
        self, request: SetSwitch | SetHostAdapter, name: str, status: int
    ) -> Reply:
        reply = await self._core.ask(request, status)
        listed = node_switches_data(self._core.snapshot.state, request.node)
        switch = next((row for row in listed if same_name(row["name"], name)), None)
        return Reply(status, switch) if is_success(reply) and switch is not None else reply

    @route("DELETE", "/nodes/{node}/switches/{switch}", SwitchNamed)
    async def remove_switch(self, call: Call) -> Reply:
        """Remove a virtual switch that no running VM uses."""
        request = RemoveSwitch(NodeName(call.path_params["node"]), call.path_params["switch"])
        return await self._core.ask(request, OK)

    @route("POST", HOST_ADAPTERS, NodeSwitch, CREATED, body=AdapterBody)
    async def add_host_adapter(self, call: Call) -> Reply:
        """Give a node a virtual adapter of its own on a switch."""
        return await self._change_host_adapter(call, call.body.changes(), CREATED)

    @route("PATCH", HOST_ADAPTERS + "/{adapter}", NodeSwitch, body=AdapterBody)
    async def set_host_adapter(self, call: Call) -> Reply:
        """Change a node's virtual adapter, given by its number."""
        if not (changes := call.body.changes()):
            return error(ErrorCode.BAD_REQUEST, NO_CHANGE)
        return await self._change_host_adapter(call, changes, OK)

    @route("DELETE", HOST_ADAPTERS + "/{adapter}", NodeSwitch)
    async def remove_host_adapter(self, call: Call) -> Reply:
        """Remove a node's virtual adapter."""
        return await self._change_host_adapter(call, changes=None, status=OK)

    async def _change_host_adapter(self, call: Call, changes: Changes | None, status: int) -> Reply:
        request = SetHostAdapter(
            node=NodeName(call.path_params["node"]),
            switch=call.path_params["switch"],
            adapter=call.path_params.get("adapter"),
            changes=changes,
        )
        return await self._reply_with_switch(request, request.switch, status)

    @route(
        "PATCH",
        "/nodes/{node}/mac-range",
        MacRange,
        body=MacRangeBody,
        query=DryRunQuery,
        errors=(NOT_FOUND,),
    )
    async def set_mac_range(self, call: Call) -> Reply:
        """Set the range from which a node assigns dynamic MAC addresses."""
        body: MacRangeBody = call.body
        node = NodeName(call.path_params["node"])
        request = SetMacRange(node, body.mac_minimum, body.mac_maximum)
        if call.query.dry_run:
            return await self._core.dry_run(request)
        return await self._core.ask(request, OK)

    @route("GET", "/switches", list[VirtualSwitch], errors=(MISDIRECTED,))
    async def switches(self, call: Call) -> Reply:
        """List virtual switches."""
        return self._core.reported(self._core.snapshot.switches())

"""The operator commands of scenario scripts.

Each row of `OPERATOR_COMMANDS` has a command's syntax, its request to the simulated coordinator,
and the HTTP call that makes the same request on a live lab.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any
from zlib import crc32

from agent.policies import DEFAULT_POLICY
from cli.paths import path
from coordinator.membership.evicting import EvictNode
from coordinator.membership.forming import JoinNode
from coordinator.membership.installations import SetInstallation
from coordinator.membership.pauses import FailbackMode, PauseNode, ResumeNode
from coordinator.membership.shutdown import StartCluster, StopCluster
from coordinator.membership.stopping import ShutDownNode, StartNode, StopNode
from coordinator.membership.upgrades import UpdateFunctionalLevel, UpdateVmVersion
from coordinator.migration.attempts import CancelAttempt
from coordinator.migration.io.options import OPTION_FIELDS
from coordinator.migration.migrate_request import MigrateVm
from coordinator.properties import SetProperties
from coordinator.quorum.force import ForceQuorum
from coordinator.quorum.reconfigure import SetQuorum, SetWeight
from coordinator.requests import Request
from coordinator.resources.control import SetResource, SwitchResource
from coordinator.storage.disks.plans import MoveClusterDisk
from coordinator.storage.volumes.plans import RedirectVolume
from coordinator.store.group_properties import GROUP, RESOURCE, Names
from coordinator.store.group_rows import MACHINE, default_name
from coordinator.vms.create_request import CreateVm
from coordinator.vms.drives import SetDrive
from coordinator.vms.group_operations import SetGroup
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.reconfigure import SetVm
from coordinator.vms.saving import SaveVm
from lab.verify.scenarios.aliases import standard_form
from protocol.names import (
    AttemptId,
    NodeName,
    QuorumMode,
    Verify,
    VmDisk,
    VmName,
    VmSpec,
    VolumeName,
    Witness,
)
from protocol.naming import file_name
from protocol.vm_settings.table import StoredSettings
from protocol.windows.personalities import Personality
from protocol.workload import format_workload

HttpCall = tuple[str, str, dict[str, Any] | None]
"""The method, path and body."""


@dataclass(frozen=True, slots=True)
class RequestContext:
    """The request parameters that a script leaves to its runner."""

    spec: VmSpec
    """The template for every VM."""

    witness_for: Callable[[QuorumMode], Witness | None]
    newest_attempt: Callable[[], AttemptId]
    migration_options: tuple[tuple[str, Any], ...] = ()
    """The options of every migration, in the form that `MigrateVm` takes."""

    volumes: tuple[VolumeName, ...] = ()
    """Each VM gets a disk of `disk_bytes` on one of these. Without volumes, VMs have no disks."""

    disk_bytes: int = 0

    def spec_for(self, vm: VmName) -> VmSpec:
        """Return the spec of a VM.

        VMs with disks get distinct seeds, so that their blocks can be told apart.
        """
        if not self.volumes:
            return self.spec
        seed = crc32(vm.encode())
        volume = self.volumes[seed % len(self.volumes)]
        disk = VmDisk(volume, f"{file_name(vm)}/{file_name(vm)}.vhd", self.disk_bytes)
        return replace(self.spec, seed=seed, disks=(disk,), home=volume)


@dataclass(frozen=True, slots=True)
class OperatorCommand:
    form: str
    """The syntax. Upper-case tokens are placeholders."""

    request: Callable[..., Request]
    """Takes the `RequestContext`, and the text of each placeholder."""

    http_call: Callable[[Any], HttpCall]
    """Takes that request."""


def matches(form: Sequence[str], tokens: Sequence[str]) -> bool:
    """Return whether the tokens have this syntax."""
    return len(form) == len(tokens) and all(
        placeholder.isupper() or placeholder == token
        for placeholder, token in zip(form, tokens, strict=True)
    )


def parse_setting(token: str) -> tuple[str, Any]:
    """Parse `NAME=VALUE`. The items of a list are separated by commas."""
    name, _, text = token.partition("=")
    if isinstance({**GROUP, **RESOURCE}.get(name), Names):
        return name, [item for item in text.split(",") if item]
    if text.removeprefix("-").isdecimal():
        return name, int(text)
    return name, {"true": True, "false": False}.get(text, text)


def _set_role(_: RequestContext, vm: VmName, token: str) -> Request:
    """Set a property of the VM's group or, if groups lack it, of its Virtual Machine resource."""
    setting = parse_setting(token)
    if setting[0] in GROUP:
        return SetGroup(vm, (setting,))
    return SetResource(default_name(vm, MACHINE), (setting,))


def _set_role_call(request: SetGroup | SetResource) -> HttpCall:
    body = {"settings": dict(request.settings)}
    if isinstance(request, SetGroup):
        return "PATCH", path("groups", request.group), body
    return "PATCH", path("resources", request.resource), body


def _create_call(request: CreateVm) -> HttpCall:
    spec = request.spec
    body: dict[str, Any] = {
        "name": request.vm,
        "memory": spec.memory_bytes,
        "node": request.node,
        "workload": format_workload(spec.workload),
        "fill": spec.fill.value,
        "seed": spec.seed,
        **request.settings.changed(),
    }
    if spec.guest is not None:
        body |= {"guest": "linux", "append": spec.guest.append}
    if spec.switch:
        body["switch"] = spec.switch
    if spec.disks:
        body["volume"] = spec.home
        body["disks"] = [disk.size_bytes for disk in spec.disks]
    return "POST", "/vms", body


def _migrate_call(request: MigrateVm) -> HttpCall:
    options = dict(request.options)
    body = {"to": request.target, "policy": request.policy, "verify": request.verify.value}
    chosen = {field: options[name] for field, name in OPTION_FIELDS.items() if name in options}
    return "POST", path("vms", request.vm, "migrate"), body | chosen


def _quorum_call(request: SetQuorum) -> HttpCall:
    body: dict[str, Any] = {"mode": request.mode.value}
    if witness := request.witness:
        body["witness"] = {"name": witness.name, "kind": witness.kind.value, "path": witness.path}
    return "PUT", "/quorum", body


def _simple(form: str, request: type[Request], route: str, method: str = "POST") -> OperatorCommand:
    """A command whose placeholders are the request's first fields, and whose call has no body.

    `{0.field}` in the route stands for a field of the request.
    """

    def call(made: Request) -> HttpCall:
        segments = (segment.format(made) for segment in route.removeprefix("/").split("/"))
        return method, path(*segments), None

    return OperatorCommand(form, lambda _, *names: request(*names), call)


def _redirect_call(request: RedirectVolume) -> HttpCall:
    return "POST", path("volumes", request.volume, "redirect"), {"on": request.on}


def _resume_call(request: ResumeNode) -> HttpCall:
    return "POST", path("nodes", request.node, "resume"), {"failback": request.failback.value}


def _switch_call(request: SwitchResource) -> HttpCall:
    return "POST", path("resources", request.resource, "start" if request.online else "stop"), None


def _migrate(context: RequestContext, vm: VmName, node: NodeName | None = None) -> Request:
    return MigrateVm(vm, node, DEFAULT_POLICY, Verify.FULL, context.migration_options)


def _create(context: RequestContext, vm: VmName, node: NodeName | None = None) -> Request:
    return CreateVm(vm, context.spec_for(vm), node, start=True)


OPERATOR_COMMANDS = (
    OperatorCommand("vm NEW on NODE", _create, _create_call),
    OperatorCommand("vm NEW", _create, _create_call),
    OperatorCommand(
        "vm NEW on NODE version VERSION",
        lambda context, vm, node, version: CreateVm(
            vm, context.spec_for(vm), node, start=True, settings=StoredSettings(version=version)
        ),
        _create_call,
    ),
    _simple("start VM", StartVm, "/vms/{0.vm}/start"),
    _simple("stop VM", StopVm, "/vms/{0.vm}/stop"),
    _simple("save VM", SaveVm, "/vms/{0.vm}/save"),
    OperatorCommand("set VM PROPERTY=VALUE", _set_role, _set_role_call),
    OperatorCommand(
        "configure VM SETTING=VALUE",
        lambda _, vm, token: SetVm(vm, dict([parse_setting(token)])),
        lambda made: ("PATCH", path("vms", made.vm), dict(made.changes)),
    ),
    OperatorCommand(
        "eject VM",
        lambda _, vm: SetDrive(vm, None, path=""),
        lambda made: ("PATCH", path("vms", made.vm, "drives", "dvd"), {"path": ""}),
    ),
    OperatorCommand("migrate VM to NODE", _migrate, _migrate_call),
    OperatorCommand("migrate VM", _migrate, _migrate_call),
    OperatorCommand(
        "cancel",
        lambda context: CancelAttempt(context.newest_attempt()),
        lambda made: ("POST", f"/attempts/{made.attempt}/cancel", None),
    ),
    OperatorCommand(
        "add NODE",
        lambda _, node: JoinNode(node),
        lambda made: ("POST", "/nodes", {"node": made.node}),
    ),
    _simple("evict NODE", EvictNode, "/nodes/{0.node}", "DELETE"),
    OperatorCommand(
        "drain NODE",
        lambda _, node: PauseNode(node, drain=True),
        lambda made: ("POST", path("nodes", made.node, "pause"), {"drain": True}),
    ),
    OperatorCommand("resume NODE", lambda _, node: ResumeNode(node), _resume_call),
    OperatorCommand(
        "failback NODE", lambda _, node: ResumeNode(node, FailbackMode.IMMEDIATE), _resume_call
    ),
    _simple("stop-node NODE", StopNode, "/nodes/{0.node}/stop"),
    _simple("shutdown NODE", ShutDownNode, "/nodes/{0.node}/shut-down"),
    _simple("start-node NODE", StartNode, "/nodes/{0.node}/start"),
    OperatorCommand(
        "clear-quarantine NODE",
        lambda _, node: StartNode(node, clears_quarantine=True),
        lambda made: ("POST", path("nodes", made.node, "clear-quarantine"), None),
    ),
    OperatorCommand(
        "upgrade NODE to RELEASE",
        lambda _, node, release: SetInstallation(node, personality=Personality(release)),
        lambda made: (
            "PATCH",
            path("nodes", made.node, "installation"),
            {"personality": made.personality.value},
        ),
    ),
    _simple("upgrade-cluster", UpdateFunctionalLevel, "/cluster/upgrade"),
    _simple("upgrade-vm VM", UpdateVmVersion, "/vms/{0.vm}/upgrade"),
    _simple("stop-cluster", StopCluster, "/cluster/stop"),
    _simple("start-cluster", StartCluster, "/cluster/start"),
    OperatorCommand(
        "move VOLUME to NODE",
        lambda _, volume, node: MoveClusterDisk(volume, node, is_volume=True),
        lambda made: ("POST", path("volumes", made.disk, "move"), {"to": made.node}),
    ),
    OperatorCommand(
        "redirect VOLUME", lambda _, volume: RedirectVolume(volume, True), _redirect_call
    ),
    OperatorCommand(
        "direct VOLUME", lambda _, volume: RedirectVolume(volume, False), _redirect_call
    ),
    OperatorCommand("online VOLUME", lambda _, volume: SwitchResource(volume, True), _switch_call),
    OperatorCommand(
        "offline VOLUME", lambda _, volume: SwitchResource(volume, False), _switch_call
    ),
    OperatorCommand(
        "quorum MODE",
        lambda context, mode: SetQuorum(QuorumMode(mode), context.witness_for(QuorumMode(mode))),
        _quorum_call,
    ),
    OperatorCommand(
        "weight NODE NUMBER",
        lambda _, node, votes: SetWeight(node, int(votes)),
        lambda made: ("PATCH", path("nodes", made.node), {"weight": made.weight}),
    ),
    OperatorCommand(
        "force-quorum NODE",
        lambda _, node: ForceQuorum((node,), confirmed=True),
        lambda made: ("POST", "/quorum/force", {"nodes": list(made.nodes), "confirm": True}),
    ),
    OperatorCommand(
        "set NAME=NUMBER",
        lambda _, token: SetProperties((parse_setting(token),)),
        lambda made: ("PATCH", "/cluster/properties", dict(made.settings)),
    ),
)


def _find(tokens: Sequence[str]) -> OperatorCommand | None:
    return next(
        (command for command in OPERATOR_COMMANDS if matches(command.form.split(), tokens)), None
    )


def build_request(tokens: Sequence[str], context: RequestContext) -> Request | None:
    """Return the request for a command, or None if it is not an operator command."""
    tokens = standard_form(tokens)
    if (command := _find(tokens)) is None:
        return None
    pairs = zip(command.form.split(), tokens, strict=True)
    return command.request(context, *(token for word, token in pairs if word.isupper()))


def http_call(tokens: Sequence[str], request: Request) -> HttpCall:
    """Return the call for a command, given the request that `build_request` made of it."""
    command = _find(standard_form(tokens))
    assert command is not None, tokens
    return command.http_call(request)

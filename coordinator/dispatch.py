"""Maps operator requests to plans."""

from dataclasses import dataclass

from coordinator.events import RequestId
from coordinator.membership.clearing import Clear
from coordinator.membership.evicting import Evict
from coordinator.membership.forming import Form, Join
from coordinator.membership.installations import Install
from coordinator.membership.pauses import Pause, Resume
from coordinator.membership.removing import DestroyCluster
from coordinator.membership.shutdown import ShutDown, StartUp
from coordinator.membership.stopping import Start, Stop
from coordinator.migration.attempts import Abort, Open
from coordinator.migration.estimates import Estimate
from coordinator.migration.rate_limit import SetLimit
from coordinator.networks.network_plans import ChangeNetwork, SetMigrationOrder
from coordinator.properties import Configure
from coordinator.quorum.force import DeclineForce
from coordinator.quorum.reconfigure import ChangeQuorum, SetNodeWeight
from coordinator.requests import (
    AddClusterDisk,
    AddSharedVolume,
    AddVmDisk,
    CancelAttempt,
    CancelStorageMove,
    CancelTransfer,
    CheckSharedVolume,
    ClearNode,
    ClearReservation,
    CreateVhd,
    CreateVm,
    Declined,
    DeleteVhd,
    DeleteVm,
    DiscardState,
    EstimateDrain,
    EstimateVm,
    EvictNode,
    ExportVm,
    FailResource,
    ForceDisk,
    ForceQuorum,
    FormCluster,
    ImportVm,
    JoinNode,
    LimitNode,
    MaintainDisk,
    MigrateVm,
    MoveClusterDisk,
    MoveGroup,
    MoveStoppedVm,
    MoveVmStorage,
    PauseNode,
    RedirectVolume,
    RefreshGroup,
    RemoveCluster,
    RemoveClusterDisk,
    RemoveSharedVolume,
    RemoveVmDisk,
    RenameSharedVolume,
    RenameVm,
    Request,
    ResumeNode,
    SaveVm,
    SetDefaultPaths,
    SetGroup,
    SetInstallation,
    SetMigrationNetworks,
    SetNetwork,
    SetProperties,
    SetProperty,
    SetQuorum,
    SetResource,
    SetVm,
    SetVmRole,
    SetWeight,
    StartCluster,
    StartGroup,
    StartNode,
    StartVm,
    StopCluster,
    StopGroup,
    StopNode,
    StopVm,
    SwitchResource,
)
from coordinator.resources import control, core_groups
from coordinator.storage.disks.fence_override import OverrideFence
from coordinator.storage.disks.plans import AddDisk, MoveDisk, RemoveDisk, SetMaintenance
from coordinator.storage.vm.moves import AbortMove, OpenMove
from coordinator.storage.vm.vhds import AttachDisk, CreateDetached, DeleteDetached, DetachDisk
from coordinator.storage.volumes.checks import RequestVolumeCheck
from coordinator.storage.volumes.plans import AddVolume, RemoveVolume, RenameVolume, SetRedirected
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, RequestPlan
from coordinator.validation.reservations import RequestClear
from coordinator.validation.runner import validation_plan
from coordinator.vms.group_operations import (
    ConfigureGroup,
    InjectFailure,
    Relocate,
    StartVmGroup,
    hashable,
)
from coordinator.vms.lifecycle import Create, Remove, TurnOff, TurnOn
from coordinator.vms.reconfigure import ChangeDefaultPaths, Reconfigure, Rename, Reregister
from coordinator.vms.roles import AddRole, RemoveRole
from coordinator.vms.saving import Discard, Save, TakeOffline
from coordinator.vms.transfers import EndTransfer, Export, Import

CANCELLED = "an operator cancelled it"


def plan_for(request: RequestId, body: Request) -> Plan:
    """Return the plan that carries out or declines the request in one transaction."""
    match body:
        case FormCluster():
            return Form(request, body)
        case RemoveCluster():
            return DestroyCluster(request)
        case JoinNode(node, force):
            return Join(request, node, force)
        case SetInstallation():
            return Install(request, body)
        case MigrateVm(vm, target, policy, verify, travel, priority):
            return Open(request, vm, target, policy, verify, travel, priority)
        case EstimateVm() | EstimateDrain():
            return Estimate(request, body)
        case CancelAttempt(attempt):
            return Abort(attempt, CANCELLED, cancelled=True, request=request)
        case PauseNode(node, drain, target, force):
            return Pause(request, node, drain, target, force)
        case ResumeNode(node, failback):
            return Resume(request, node, failback)
        case SetProperty(name, value):
            return Configure(request, ((name, value),))
        case SetProperties(settings, skips_later):
            return Configure(request, settings, skips_later)
        case EvictNode(node):
            return Evict(request, node)
        case SetNetwork():
            return ChangeNetwork(request, body)
        case SetMigrationNetworks():
            return SetMigrationOrder(request, body)
        case SetQuorum():
            return ChangeQuorum(request, body)
        case SetWeight():
            return SetNodeWeight(request, body)
        case LimitNode(node, rate):
            return SetLimit(request, node, rate)
        case ForceQuorum():
            return DeclineForce(request)
        case _:
            return (
                _service_plan(request, body)
                or _group_plan(request, body)
                or _vm_plan(request, body)
                or validation_plan(request, body)
                or _storage_plan(request, body)
                or Unsupported(request)
            )


def _service_plan(request: RequestId, body: Request) -> Plan | None:
    """Return the plan that starts, stops or clears the cluster service, or None."""
    match body:
        case StopCluster():
            return ShutDown(request)
        case StartCluster(ignores_state):
            return StartUp(request, ignores_state)
        case StopNode(node):
            return Stop(request, node)
        case StartNode(node, ignores_state):
            return Start(request, node, ignores_state)
        case ClearNode(node):
            return Clear(request, node)
        case ClearReservation():
            return RequestClear(request, body)
        case _:
            return None


def _group_plan(request: RequestId, body: Request) -> Plan | None:
    """Return the plan for a request about a group or a resource, or None."""
    match body:
        case SetGroup(group, settings) if group in core_groups.NAMES:
            return core_groups.ConfigureCoreGroup(request, group, hashable(settings))
        case SetGroup(group, settings):
            return ConfigureGroup(request, group, hashable(settings))
        case MoveGroup(group, node) if group in core_groups.NAMES:
            return core_groups.MoveCoreGroup(request, group, node)
        case MoveGroup(group, node, move_type):
            return Relocate(request, group, node, move_type)
        case StartGroup(group) | StopGroup(group) if group in core_groups.NAMES:
            return control.SetCoreGroupState(request, group, isinstance(body, StartGroup))
        case StartGroup(group):
            return StartVmGroup(request, group)
        case RefreshGroup(group):
            return control.RefreshConfiguration(request, group)
        case SetResource(resource, settings):
            return control.ConfigureAnyResource(request, resource, hashable(settings))
        case SwitchResource(resource, online):
            return control.SetResourceState(request, resource, online)
        case FailResource(resource):
            return InjectFailure(request, resource)
        case _:
            return None


def _vm_plan(request: RequestId, body: Request) -> Plan | None:
    """Return the plan for a VM lifecycle request, or None for any other request."""
    match body:
        case CreateVm():
            return Create(request, body)
        case DeleteVm(vm, keep_disks):
            return Remove(request, vm, keep_disks)
        case StartVm(vm):
            return TurnOn(request, vm)
        case StopVm(vm):
            return TurnOff(request, vm)
        case SaveVm(vm):
            return Save(request, vm)
        case DiscardState(vm):
            return Discard(request, vm)
        case StopGroup(vm):
            return TakeOffline(request, vm)
        case SetVm():
            return Reconfigure(request, body)
        case RenameVm(vm, name):
            return Rename(request, vm, name)
        case MoveStoppedVm(vm, node):
            return Reregister(request, vm, node)
        case SetDefaultPaths():
            return ChangeDefaultPaths(request, body)
        case SetVmRole(vm, clustered):
            return AddRole(request, vm) if clustered else RemoveRole(request, vm)
        case AddVmDisk():
            return AttachDisk(request, body)
        case RemoveVmDisk(vm, number, delete_file):
            return DetachDisk(request, vm, number, delete_file)
        case CreateVhd(path, size_bytes):
            return CreateDetached(request, path, size_bytes)
        case DeleteVhd(path):
            return DeleteDetached(request, path)
        case _:
            return None


@dataclass(frozen=True, slots=True)
class Unsupported(RequestPlan):
    request: RequestId

    def prepare(self, core_state: CoreState) -> Declined:
        return Declined(501, "not-yet", "This version does not support that request.")


def _storage_plan(request: RequestId, body: Request) -> Plan | None:
    """Return the plan for a storage request, or None for any other request."""
    match body:
        case AddClusterDisk(disk):
            return AddDisk(request, disk)
        case RemoveClusterDisk(disk):
            return RemoveDisk(request, disk)
        case MoveClusterDisk(disk, node, is_volume):
            return MoveDisk(request, disk, node, is_volume)
        case MaintainDisk(disk, on, is_volume):
            return SetMaintenance(request, disk, on, is_volume)
        case ForceDisk(disk, oath):
            return OverrideFence(request, disk, oath)
        case AddSharedVolume(disk, force):
            return AddVolume(request, disk, force)
        case RemoveSharedVolume(volume):
            return RemoveVolume(request, volume)
        case RenameSharedVolume(volume, name):
            return RenameVolume(request, volume, name)
        case RedirectVolume(volume, on):
            return SetRedirected(request, volume, on)
        case CheckSharedVolume(volume):
            return RequestVolumeCheck(request, volume)
        case MoveVmStorage(vm, volume):
            return OpenMove(request, vm, volume)
        case ExportVm(vm, folder):
            return Export(request, vm, folder)
        case ImportVm(create, folder, processor, saved):
            return Import(request, create, folder, processor, saved)
        case CancelTransfer(vm):
            return EndTransfer(vm, None, CANCELLED, True, request)
        case CancelStorageMove(vm):
            return AbortMove(vm, None, CANCELLED, True, request)
        case _:
            return None

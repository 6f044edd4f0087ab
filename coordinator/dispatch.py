"""Finds the plan for an operator request. Importing a module registers its plans."""

from dataclasses import dataclass, replace

import coordinator.groups.rules.plans
import coordinator.jobs.cancel
import coordinator.membership.clearing
import coordinator.membership.evicting
import coordinator.membership.forming
import coordinator.membership.installations
import coordinator.membership.pauses
import coordinator.membership.removing
import coordinator.membership.shutdown
import coordinator.membership.stopping
import coordinator.membership.upgrades
import coordinator.migration.attempts
import coordinator.migration.estimates
import coordinator.migration.rate_limit
import coordinator.networks.network_plans
import coordinator.networks.switch_plans
import coordinator.properties
import coordinator.quorum.force
import coordinator.quorum.reconfigure
import coordinator.resources.control
import coordinator.resources.maintenance
import coordinator.resources.names
import coordinator.storage.disks.fence_override
import coordinator.storage.disks.plans
import coordinator.storage.vm.jobs
import coordinator.storage.vm.moves
import coordinator.storage.vm.vhd_files
import coordinator.storage.vm.vhd_jobs
import coordinator.storage.vm.vhd_mounts
import coordinator.storage.vm.vhds
import coordinator.storage.volumes.checks
import coordinator.storage.volumes.plans
import coordinator.validation.reservations
import coordinator.validation.runner
import coordinator.vms.adapters
import coordinator.vms.checkpoints.plans
import coordinator.vms.drives
import coordinator.vms.group_operations
import coordinator.vms.host_settings
import coordinator.vms.lifecycle
import coordinator.vms.live_changes
import coordinator.vms.node_shutdown
import coordinator.vms.power
import coordinator.vms.reconfigure
import coordinator.vms.saving
import coordinator.vms.transfers  # noqa: F401
from coordinator.events import RequestId
from coordinator.groups.holding import is_stopped_with_cluster
from coordinator.membership.clearing import ClearNode
from coordinator.membership.installations import SetInstallation
from coordinator.membership.shutdown import STOPPED, StartCluster, StopCluster
from coordinator.membership.stopping import StartNode
from coordinator.migration.attempts import Abort, CancelAttempt
from coordinator.properties import SetProperties, SetProperty
from coordinator.quorum.force import DeclineForce, ForceQuorum
from coordinator.requests import Declined, Request
from coordinator.resources import control, core_groups
from coordinator.resources.control import SetResource
from coordinator.storage.vm.moves import AbortMove, CancelStorageMove
from coordinator.txn.dry_run import DryRun, DryRunPlan
from coordinator.txn.operation import PLANS
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, RequestPlan
from coordinator.validation.reservations import ClearReservation
from coordinator.validation.runner import CancelValidation, ValidateNodes
from coordinator.vms.group_operations import MoveGroup, SetGroup, StartGroup, hashable
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.node_shutdown import StopNodeVms
from coordinator.vms.power import PauseVm, ResumeVm, ShutDownVm
from coordinator.vms.roles import AddRole, RemoveRole, SetVmRole
from coordinator.vms.saving import SaveVm, StopGroup
from coordinator.vms.transfers import CancelTransfer, EndTransfer
from protocol.error_codes import ErrorCode
from protocol.messages.disk_jobs import CANCELLED


def plan_for(request: RequestId, body: Request) -> Plan:
    """Return the plan that carries out or declines the request in one transaction.

    The cases are the exceptions: the plan depends on a value, or is one that the coordinator also
    uses to abort work by itself.
    """
    if isinstance(body, SetGroup | SetResource):
        body = replace(body, settings=hashable(body.settings))
    match body:
        case DryRun(checked):
            return DryRunPlan(request, plan_for(request, checked))
        case SetGroup(group, settings) if group in core_groups.NAMES:
            return core_groups.ConfigureCoreGroup(request, group, settings)
        case MoveGroup(group, node) if group in core_groups.NAMES:
            return core_groups.MoveCoreGroup(request, group, node)
        case StartGroup(group) | StopGroup(group) if group in core_groups.NAMES:
            return control.SetCoreGroupState(request, group, isinstance(body, StartGroup))
        case SetVmRole(vm, clustered):
            return AddRole(request, vm) if clustered else RemoveRole(request, vm)
        case SetProperty(name, value):
            return plan_for(request, SetProperties(((name, value),)))
        case ForceQuorum():  # the core forces quorum only where it is lacking
            return DeclineForce(request)
        case CancelAttempt(attempt):
            return Abort(attempt, CANCELLED, cancelled=True, request=request)
        case CancelTransfer(vm):
            return EndTransfer(vm, None, CANCELLED, True, request)
        case CancelStorageMove(vm):
            return AbortMove(vm, None, CANCELLED, True, request)
    plan = PLANS.get(type(body))
    return Unsupported(request) if plan is None else plan(request, body)


@dataclass(frozen=True, slots=True)
class Unsupported(RequestPlan):
    request: RequestId

    def prepare(self, core_state: CoreState) -> Declined:
        return Declined(ErrorCode.NOT_YET, "This version does not support that request.")


def check_running(state: CoreState, body: Request) -> Declined | None:
    """Decline a request that needs the cluster service while the cluster is stopped."""
    cluster = state.cache.cluster
    if cluster is None or not cluster.stopped:
        return None
    body = body.of if isinstance(body, DryRun) else body
    starts = isinstance(body, StartCluster | StopCluster | StartNode)
    on_nodes = isinstance(
        body,
        SetInstallation
        | ClearNode
        | ClearReservation
        | ValidateNodes
        | CancelValidation
        | StopNodeVms,
    )
    if starts or on_nodes or _is_power_request_without_cluster(state, body):
        return None
    return STOPPED


def _is_power_request_without_cluster(state: CoreState, body: Request) -> bool:
    """A VM that runs while the cluster is stopped can also be saved, stopped and started."""
    if not isinstance(body, StartVm | StopVm | SaveVm | ShutDownVm | PauseVm | ResumeVm):
        return False
    vm = state.cache.vms.get(body.vm)
    return vm is not None and not is_stopped_with_cluster(state, vm)

"""Faults inside a Linux VM. The cluster does not notice them, and they follow the VM everywhere."""

import abc
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import ClassVar

from cli.errors import Inconclusive, UsageError
from lab.common.errors import LabError
from lab.deploy.settling import api_of
from lab.faults.effects import ClockShift, Effect, GuestEffect, GuestFrozen, ProgramKilled
from lab.faults.guest_requests import (
    Answer,
    change_requests,
    current_requests,
    until_applied,
    with_effect,
)
from lab.faults.interface import Fault, wait_for_effect
from lab.process.procfs import stat
from protocol.advice import advise
from protocol.api.vms import Vm
from protocol.remedies import NEW_LINUX_VM
from protocol.vm_switch import vm_identity

RESUME_TIMEOUT_S = 2.0
"""How long a fault waits for a guest that is paused, as in the switchover of a migration."""

SHIFT_MAX_S = 20 * 365 * 86400


@dataclass
class GuestFault(Fault):
    """`find_vm` must come before `check`."""

    needs_services: ClassVar[bool] = True
    """Whether the built-in guest has to carry the fault out."""

    instead: ClassVar[str]
    """The command that does the like to a synthetic VM."""

    _vm: Vm = field(init=False, repr=False)
    _is_requested: bool = field(default=False, init=False, repr=False)
    _answer: Answer | None = field(default=None, init=False, repr=False)

    async def find_vm(self) -> None:
        self._vm = await api_of(self.lab).vm(self.victim)

    @property
    def _identity(self) -> str:
        return vm_identity(self._vm["folder"], self._vm["seed"])

    @abc.abstractmethod
    def _effect(self) -> GuestEffect: ...

    def check(self) -> None:
        vm = self._vm
        name = vm["name"]
        if vm["guest"] != "linux":
            advice = f"{self._synthetic_remedy(name)}, or create a Linux VM"
            message = f"{name} has a synthetic guest: {advice}"
            raise LabError(message, remedies=(NEW_LINUX_VM,))
        self._check_guest(vm)
        if vm["paused"]:
            raise LabError(f"{name} is paused: run {advise('vm resume', name)} first")
        if vm["state"] != "Online":
            raise LabError(f"{name} is {vm['state']}: run {advise('vm start', name)} first")
        if self.needs_services and current_requests(self.lab).of(self._identity).is_frozen:
            raise LabError(f"{name} is frozen: heal its fault pause-guest first")

    def _synthetic_remedy(self, name: str) -> str:
        return f"use {advise(self.instead, name)}"

    def _check_guest(self, vm: Vm) -> None:
        if self.needs_services and not vm["has_integration_services"]:
            raise LabError(
                f"{vm['name']} has a kernel or an initramfs of its own, and this fault needs the "
                f"built-in ones: create the VM without them, or use {advise('vm ssh', vm['name'])}"
            )

    async def apply(self) -> None:
        if self.needs_services:
            await self._require_services()
        effect = self._effect()
        revision = change_requests(
            self.lab,
            lambda requests: requests.with_guest(with_effect(requests.of(self._identity), effect)),
        )
        self._is_requested = True
        self._answer = await self._until_applied(revision)

    async def _require_services(self) -> None:
        """A guest takes a shift as a change, so it must know the state before it."""
        answer = await self._until_applied(current_requests(self.lab).revision)
        if answer is not None and not answer.takes_requests:
            raise LabError(
                f"an earlier release of hvlab has booted {self.victim}: shut the VM down, and "
                "start it again"
            )

    async def _until_applied(self, revision: int) -> Answer | None:
        return await until_applied(
            self.lab, self.victim, revision, start_timeout_s=RESUME_TIMEOUT_S
        )

    def effects(self) -> Sequence[Effect]:
        return [self._effect()] if self._is_requested else []

    def _require_answer(self) -> Answer:
        if self._answer is None:
            raise Inconclusive(f"{self.victim} was not running")
        return self._answer


class PauseGuest(GuestFault):
    """SIGSTOP a guest's QEMU. Its clocks run on, so it finds that time has passed when it wakes."""

    needs_services = False
    instead = "vm pause"

    def _effect(self) -> GuestEffect:
        return GuestFrozen(self.victim, self._identity)

    async def verify(self) -> str:
        pid = self._require_answer().qemu_pid

        def is_stopped() -> bool:
            status = stat(pid)
            return status is not None and status.state in "Tt"

        await wait_for_effect(f"the QEMU of {self.victim} did not stop", is_stopped)
        return "the kernel reported its QEMU as stopped"


@dataclass
class ShiftClock(GuestFault):
    """Step a guest's wall clock. Healing steps it back."""

    offset_s: float = 60.0

    def _synthetic_remedy(self, name: str) -> str:
        command = advise("fault clock", self._vm["node"], rate=1.01)
        return f"change its node's clock with {command}"

    def __post_init__(self) -> None:
        if abs(self.offset_s) > SHIFT_MAX_S:
            raise UsageError("--offset is too large: use at most 20 years, either way")

    def _effect(self) -> GuestEffect:
        return ClockShift(self.victim, self._identity, self.offset_s)

    async def verify(self) -> str:
        offset_s = self._require_answer().clock_offset.least_s
        ahead_s = offset_s - current_requests(self.lab).clock_offset_s
        side = "ahead of" if ahead_s > 0 else "behind"
        return f"the guest reported a time that is {abs(ahead_s):.1f} s {side} the lab's"


class KillProgram(GuestFault):
    """SIGKILL every process of a VM's container. Healing starts the program again."""

    instead = "fault kill-guest"

    def _effect(self) -> GuestEffect:
        return ProgramKilled(self.victim, self._identity)

    def _check_guest(self, vm: Vm) -> None:
        if not vm["container_image"]:
            raise LabError(
                f"{vm['name']} runs no program of its own: create it with --container-image, or "
                f"kill a process with {advise('vm ssh', vm['name'])} -- killall -9 NAME"
            )
        super()._check_guest(vm)

    async def verify(self) -> str:
        self._require_answer()
        return "the guest reported that no process of its program is left"

"""One agent incarnation's path to one disk: session, key registration, commands and fencing."""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from agent.storage import events
from protocol.disks import KEY_BYTES, NO_KEY, DiskId, FenceTarget, RegistrationKey, key_prefix
from protocol.names import ClusterId
from protocol.scsi import sense
from protocol.scsi.commands import (
    Command,
    PersistentReserveIn,
    PersistentReserveOut,
    Write,
)
from protocol.scsi.persistent import InAction, Keys, Kind, OutAction, OutParameters
from protocol.scsi.sense import SenseKey
from protocol.scsi.status import Status
from san.nexus import Nexus
from san.results import CommandResult

if TYPE_CHECKING:
    from lab.simulation.storage.disks import SimDisks

PREEMPTED = (sense.RESERVATIONS_PREEMPTED.code, sense.REGISTRATIONS_PREEMPTED.code)
SEND_DELAY_S = 0.0008
RECONNECT_DELAY_S = 0.3
FENCE_ROUNDS_MAX = 10

AnswerCallback = Callable[[CommandResult | None], None]


def is_conflict(answer: CommandResult) -> bool:
    """Return whether the answer is a reservation conflict or reports that this nexus was
    preempted.
    """
    if answer.status is Status.RESERVATION_CONFLICT:
        return True
    return answer.sense is not None and answer.sense.code in PREEMPTED


class DiskPath:
    """One incarnation's path to one disk. Each key gets a new session, and so a new nexus."""

    def __init__(self, disks: "SimDisks", disk: DiskId) -> None:
        self.disks, self.disk = disks, disk
        self.agent, self.san = disks.agent, disks.san
        self.key: RegistrationKey = NO_KEY
        self.is_up = self.is_registered = self.is_lost = False
        self.registrations = self.admitted = 0
        self._session = 0
        self._pending: dict[int, AnswerCallback] = {}
        self._number = 0
        self._open_session()

    @property
    def is_usable(self) -> bool:
        return self.is_up and self.is_registered and self.registrations <= self.admitted

    def _open_session(self) -> None:
        """Log in with a new nexus. Pending commands of the old session complete with None."""
        self._session += 1
        self.is_registered = False
        start_count = self.agent.machine.start_count
        name = f"iqn.2026-01.hvlab:{self.agent.node}"
        self.nexus = Nexus(name, f"{start_count:06x}{self._session:06x}")
        self.is_up = self.san.log_in(self.agent.node, self.nexus)
        pending, self._pending = self._pending, {}
        for done in pending.values():
            self.agent.call_later(0.0, done, None)

    # ---- actions of the core

    def use_key(self, key: RegistrationKey) -> None:
        self.key, self.is_lost = key, False
        self._open_session()
        self._register()

    def release(self) -> None:
        self.key, self.admitted = NO_KEY, 0
        self._open_session()
        self.disks.on_path_changed(self)

    def give_up_key(self) -> None:
        key, self.key = self.key, NO_KEY
        self._open_session()
        self.disks.on_path_changed(self)
        self.disks.post(events.KeyGivenUp(self.disk, key))

    def admit(self, registrations: int) -> None:
        self.admitted = registrations
        self.disks.on_path_changed(self)

    def _register(self) -> None:
        if not self.is_up or self.key == NO_KEY or self.is_registered:
            return
        nexus, key = self.nexus, int.from_bytes(self.key, "big")

        def on_answer(answer: CommandResult | None) -> None:
            if self.nexus != nexus:
                return
            if answer is None:
                self.on_timeout()
            elif answer.status is Status.GOOD:
                self.is_registered = True
                self.registrations += 1
                self.disks.on_path_changed(self)

        self.reserve(OutAction.REGISTER_AND_IGNORE, 0, key, on_answer)

    # ---- path state

    def set_link_state(self, up: bool) -> None:
        if up and not self.is_up:
            self.is_up = self.san.log_in(self.agent.node, self.nexus)
            self._register()
        elif not up:
            self.is_up = False
        self.disks.on_path_changed(self)

    def on_timeout(self) -> None:
        """Mark the path as down after a command got no answer, and schedule a reconnect."""
        if self.is_up:
            self.set_link_state(False)
            self.agent.call_later(RECONNECT_DELAY_S, self._reconnect)

    def _reconnect(self) -> None:
        if not self.is_up and self.san.is_reachable_from(self.agent.node):
            self.set_link_state(True)
        elif not self.is_up:
            self.agent.call_later(RECONNECT_DELAY_S, self._reconnect)

    def on_conflict(self, reason: str) -> None:
        if not self.is_lost and self.key != NO_KEY:
            self.is_lost = True
            self.disks.post(events.DiskConflicted(self.disk, self.key, reason))
            self.disks.on_path_changed(self)

    # ---- commands

    def command(
        self, command: Command, data: bytes, done: AnswerCallback, stamp: Any = None
    ) -> None:
        """Send a SCSI command. `done` gets the answer, or None if the outcome is unknown."""
        nexus = self.nexus
        self._number += 1
        number = self._number
        self._pending[number] = done

        def on_answer(answer: CommandResult | None) -> None:
            if self._pending.pop(number, None) is None:
                return
            sense_data = None if answer is None else answer.sense
            is_attention = sense_data is not None and sense_data.key is SenseKey.UNIT_ATTENTION
            if is_attention and answer is not None and not is_conflict(answer):
                if self.nexus == nexus:
                    return self.command(command, data, done, stamp)
                answer = None
            done(answer)

        def deliver(answer: CommandResult | None) -> None:
            self.agent.call_soon(on_answer, answer)

        def send() -> None:
            if number in self._pending:
                self.san.send(self.agent.node, nexus, self.disk, command, data, deliver, stamp)

        # The process can be frozen for any time between issuing a command and sending it.
        self.agent.cluster.world.after(SEND_DELAY_S, self.disks.send_or_buffer, send)
        if isinstance(command, Write):
            self.disks.on_write()

    def reserve(self, action: OutAction, key: int, action_key: int, done: AnswerCallback) -> None:
        parameters = OutParameters(key, action_key).write()
        self.command(PersistentReserveOut(action, Kind.WRITE_REGISTRANTS), parameters, done)

    def read_keys(self, done: Callable[[tuple[int, ...] | None], None]) -> None:
        def on_answer(answer: CommandResult | None) -> None:
            if answer is None or answer.status is not Status.GOOD:
                done(None)
            else:
                done(Keys.read(bytes(answer.data)).keys)

        self.command(PersistentReserveIn(InAction.READ_KEYS), b"", on_answer)

    # ---- fencing

    def fence(
        self,
        cluster: ClusterId,
        start_count: Iterable[FenceTarget],
        done: Callable[[str], None],
        rounds: int = FENCE_ROUNDS_MAX,
    ) -> None:
        """PREEMPT AND ABORT the keys of these incarnations until none is left.

        `done` gets an error message, or "" on success.
        """
        generations = {
            key_prefix(cluster, incarnation.incarnation): incarnation.generation
            for incarnation in start_count
        }
        own = int.from_bytes(self.key, "big")

        def on_keys(keys: tuple[int, ...] | None) -> None:
            if keys is None:
                self.on_timeout()
                return done("The disk did not respond.")
            if own not in keys:
                self.on_conflict("This node's key was removed.")
                return done("This node is no longer registered with the disk.")
            found = [key for key in keys if _is_fenced_key(key, generations)]
            if not found:
                return done("")
            if rounds == 0:
                return done("The keys kept being registered again.")
            self.reserve(OutAction.PREEMPT_AND_ABORT, own, found[0], on_preempted)

        def on_preempted(answer: CommandResult | None) -> None:
            if answer is None:
                self.on_timeout()
                return done("The disk did not respond.")
            self.fence(cluster, start_count, done, rounds - 1)

        if not self.is_registered:
            return done("This node is not registered with the disk.")
        self.read_keys(on_keys)


def _is_fenced_key(key: int, generations: dict[bytes, int]) -> bool:
    key_bytes = key.to_bytes(KEY_BYTES, "big")
    return key_bytes[-1] <= generations.get(key_bytes[:-1], -1)

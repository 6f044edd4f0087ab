"""Shared-memory pages between an agent and its VM workers.

Every numeric field is an aligned 8-byte word with a single writer, so accesses are atomic.

```text
control block, one per VM, native byte order
  byte   0  command    agent    sequence << 8 | holds
         8  epoch      agent    epoch at which the guest may run; written before the command
        16  throttle   agent    millionths of the guest's running time that are taken away
        24  load       agent    1: the device state has arrived in the VM's memory; load it
        32  boot       agent    1: the guest boots in this worker, with new memory
        40  dismissed  agent    1: the agent is ending the worker because the cluster said so
        48  presses    agent    number of times that the power button was pressed
        56  spec       agent    number of new specifications written so far
        64  reply      worker   sequence of the last applied command << 8 | state
        72  steps      worker   guest steps since boot
        80  written    worker   bytes that the guest has written in this worker
        88  beat       worker   time of the last step boundary, ns
        96  changed    worker   time of the last state change, ns
       104  epoch      worker   epoch of the last applied command
       112  address    worker   address of the VM's memory in the worker; 0 until tracked
       120  filled     worker   bytes of memory filled so far
       128  tracked    worker   the process that `address` refers to; 0 for the worker itself
       136  pending    worker   1: the guest is paused, but its devices have not settled yet
       144  loaded     worker   1: the device state is loaded
       152  spans      worker   number of spans so far, in each of which the guest ran unbroken
       160  readiness  worker   a `Readiness`
       168  ready      worker   when it first saw the guest ready, ns
       176  frozen     worker   1: the fault pause-guest has frozen the guest
       184  requests   worker   1: the guest follows the lab's requests, or may once it has booted
       192  revision   worker   the revision of those requests that is in force
       200  clock      worker   the guest's time minus the host's at its last request, signed µs
       208  freeze     agent    1: the guest is to keep its file systems frozen
       240  lost data  worker   1: the guest has ended because it found lost or torn data
       248  applied    worker   the value of `spec` that it has applied
       256  span log   worker   the newest 32 spans: start and end in ns, the holds that ended it
      1024  reason     worker   exit reason: a length word, then UTF-8
      2048  failure    worker   why the held guest's state is not in its memory; same format
      3072  new name   agent    the VM's name, if no longer that of its memfd; same format
      4080  reset      worker   when the guest's latest reboot began, ns; 0 if it had none
      4088  rebooted   worker   when the guest was ready after that, ns; earlier until then
      4096  new spec   agent    the newest specification, as JSON; not mapped
lease page, one per agent
  byte   0  end        agent    lease expiry in seconds, as a double
```

Times are on the node's clock. Command and reply each share a word with the sequence number, so a
state cannot be mistaken for the reply to a later command.
"""

import enum
import json
import os
from dataclasses import dataclass

from agent.memory.io.shared_file import create_shared, map_shared
from protocol.names import Epoch, Hold, VmSpec
from protocol.schema import Schema

_BLOCK_BYTES = 4096
_COMMAND, _GRANTED_EPOCH, _THROTTLE, _LOAD = range(4)
_REPLY, _STEPS, _WRITTEN, _BEAT, _CHANGED, _EPOCH, _ADDRESS, _FILLED = range(8, 16)
_TRACKED_PID, _STATE_PENDING, _LOADED = range(16, 19)
_SPEC, _SPEC_APPLIED = 7, 31
SPEC_SCHEMA = Schema().serializer(VmSpec)
_PRESSES = 6
_BOOT = 4
_DISMISSED = 5
_SPAN_COUNT = 19
_READINESS = 20
_READY_AT = 21
_FROZEN = 22
_TAKES_REQUESTS = 23
_APPLIED_REVISION = 24
_CLOCK_OFFSET = 25
_FREEZE = 26
_CLOCK_UNCERTAINTY = 27
_GUEST_BEHIND = 28
_QEMU_STOPPED = 29
_LOST_DATA = 30
_RESET_AT = 510
_REBOOTED_AT = 511
_SPAN_LOG = 32
_SPAN_WORDS = 3
_SPAN_BEGAN, _SPAN_ENDED, _SPAN_HOLDS = range(_SPAN_WORDS)
_SPANS_MAX = 32
_SPAN_BREAK_NS = 100_000_000
"""A running guest reports progress every 10 ms. After this long, it was frozen or blocked."""

_REASON_BYTE, _PAUSE_FAILURE_BYTE, _NEW_NAME_BYTE = 1024, 2048, 3072
_TEXT_BYTES_MAX = 1000
_THROTTLE_UNITS = 1_000_000


class WorkerState(enum.Enum):
    """A VM worker's state. The worker writes ENDED just before it exits of its own accord."""

    FILLING = 0
    PAUSED = 1
    RUNNING = 2
    ENDED = 3


class Readiness(enum.Enum):
    """Whether a Linux guest's ports have listened in this worker. A synthetic guest has no boot."""

    NO_BOOT = 0
    UNKNOWN = 1
    BOOTING = 2
    READY = 3


@dataclass(frozen=True, slots=True)
class Command:
    """The agent's command. The guest runs only while `holds` is empty."""

    sequence: int
    holds: Hold


@dataclass(frozen=True, slots=True)
class Reply:
    """The worker's state after applying the command with this sequence number."""

    sequence: int
    state: WorkerState


@dataclass(frozen=True, slots=True)
class RunSpan:
    """An interval in which the guest ran without a break. `holds` are those that ended it."""

    number: int
    began_ns: int
    ended_ns: int
    holds: Hold


def _span_word(number: int) -> int:
    return _SPAN_LOG + number % _SPANS_MAX * _SPAN_WORDS


class _SharedPage:
    """A mapped memfd. It owns `fd`, even if mapping fails."""

    def __init__(self, fd: int, writable: bool) -> None:
        self.fd = fd
        self._map = map_shared(fd, _BLOCK_BYTES, writable=writable)
        self._bytes = memoryview(self._map)

    def close(self) -> None:
        self._bytes.release()
        self._map.close()
        os.close(self.fd)


class ControlBlock(_SharedPage):
    """The commands to one VM worker, and its status."""

    def __init__(self, fd: int) -> None:
        super().__init__(fd, writable=True)
        self._words = self._bytes.cast("Q")
        self._is_running = False  # kept only on the worker's side
        self._is_pausing = False

    @classmethod
    def create(cls, name: str) -> "ControlBlock":
        return cls(create_shared(f"control-{name}", _BLOCK_BYTES))

    def close(self) -> None:
        self._words.release()
        super().close()

    # The agent's side.

    @property
    def command(self) -> Command:
        word = self._words[_COMMAND]
        return Command(word >> 8, Hold(word & 0xFF))

    def write_command(self, holds: Hold, epoch: Epoch) -> int:
        """Write a command and return its sequence number. The worker reads it between steps."""
        sequence = (self._words[_COMMAND] >> 8) + 1
        self._words[_GRANTED_EPOCH] = epoch
        self._words[_COMMAND] = sequence << 8 | holds.value
        return sequence

    def set_throttle(self, share: float) -> None:
        self._words[_THROTTLE] = round(share * _THROTTLE_UNITS)

    def write_spec(self, spec: VmSpec) -> None:
        """Hand over a new specification. The previous one must have been applied."""
        self.show_spec(spec)
        self._words[_SPEC] += 1

    def show_spec(self, spec: VmSpec) -> None:
        """Store a specification for observers, without asking the worker to apply it."""
        text = json.dumps(SPEC_SCHEMA.pack(spec)).encode()
        os.ftruncate(self.fd, _BLOCK_BYTES)
        os.pwrite(self.fd, text, _BLOCK_BYTES)

    @property
    def is_spec_applied(self) -> bool:
        return self._words[_SPEC_APPLIED] == self._words[_SPEC]

    def set_new_name(self, name: str) -> None:
        self._write_text(_NEW_NAME_BYTE, name)

    @property
    def new_name(self) -> str:
        return self._read_text(_NEW_NAME_BYTE)

    def press_power_button(self) -> None:
        self._words[_PRESSES] += 1

    def request_freeze(self, is_requested: bool) -> None:
        self._words[_FREEZE] = is_requested

    def set_boot(self, is_boot: bool) -> None:
        self._words[_BOOT] = is_boot

    def set_dismissed(self) -> None:
        self._words[_DISMISSED] = 1

    def request_load(self) -> None:
        self._words[_LOAD] = 1

    @property
    def is_loaded(self) -> bool:
        return bool(self._words[_LOADED])

    @property
    def is_state_pending(self) -> bool:
        return bool(self._words[_STATE_PENDING])

    @property
    def tracked_pid(self) -> int:
        return self._words[_TRACKED_PID]

    @property
    def reply(self) -> Reply:
        word = self._words[_REPLY]
        return Reply(word >> 8, WorkerState(word & 0xFF))

    @property
    def steps(self) -> int:
        return self._words[_STEPS]

    @property
    def bytes_written(self) -> int:
        return self._words[_WRITTEN]

    @property
    def beat_ns(self) -> int:
        return self._words[_BEAT]

    @property
    def changed_ns(self) -> int:
        return self._words[_CHANGED]

    @property
    def epoch(self) -> Epoch:
        return Epoch(self._words[_EPOCH])

    @property
    def address(self) -> int:
        return self._words[_ADDRESS]

    @property
    def filled_bytes(self) -> int:
        return self._words[_FILLED]

    @property
    def reason(self) -> str:
        return self._read_text(_REASON_BYTE)

    @property
    def pause_failure(self) -> str:
        """Valid once the pause is acknowledged and no state is pending. Empty if it succeeded."""
        return self._read_text(_PAUSE_FAILURE_BYTE)

    def _read_text(self, offset: int) -> str:
        start, length = offset + 8, min(self._words[offset // 8], _TEXT_BYTES_MAX)
        return bytes(self._bytes[start : start + length]).decode(errors="replace")

    # For observers, which may look late or after the worker has died.

    @property
    def is_boot(self) -> bool:
        return bool(self._words[_BOOT])

    @property
    def has_lost_data(self) -> bool:
        return bool(self._words[_LOST_DATA])

    @property
    def is_dismissed(self) -> bool:
        return bool(self._words[_DISMISSED])

    @property
    def readiness(self) -> Readiness:
        return Readiness(self._words[_READINESS])

    @property
    def ready_ns(self) -> int:
        return self._words[_READY_AT]

    @property
    def reset_ns(self) -> int:
        return self._words[_RESET_AT]

    @property
    def rebooted_ns(self) -> int:
        return self._words[_REBOOTED_AT]

    @property
    def is_frozen(self) -> bool:
        return bool(self._words[_FROZEN])

    @property
    def takes_requests(self) -> bool:
        return bool(self._words[_TAKES_REQUESTS])

    @property
    def applied_revision(self) -> int:
        return self._words[_APPLIED_REVISION]

    @property
    def is_guest_behind(self) -> bool:
        """The guest has yet to follow a request of the lab, or to set its clock after a pause."""
        return bool(self._words[_GUEST_BEHIND])

    @property
    def is_qemu_stopped(self) -> bool:
        """The worker has stopped its QEMU by a signal, and will continue it."""
        return bool(self._words[_QEMU_STOPPED])

    @property
    def clock_uncertainty_s(self) -> float:
        """By how much `clock_offset_s` may be too small."""
        return self._words[_CLOCK_UNCERTAINTY] / 1e6

    @property
    def clock_offset_s(self) -> float:
        return int.from_bytes(self._words[_CLOCK_OFFSET].to_bytes(8), signed=True) / 1e6

    @property
    def span_count(self) -> int:
        return self._words[_SPAN_COUNT]

    def read_spans(self, first: int) -> list[RunSpan]:
        """Return the retained spans from number `first` on. The last one may still grow."""
        count = self.span_count
        spans = []
        for number in range(max(first, count - _SPANS_MAX), count):
            at = _span_word(number)
            holds = Hold(self._words[at + _SPAN_HOLDS])
            began_ns = self._words[at + _SPAN_BEGAN]
            spans.append(RunSpan(number, began_ns, self._words[at + _SPAN_ENDED], holds))
        overwritten = self.span_count - _SPANS_MAX  # perhaps while it was being read
        return [span for span in spans if span.number > overwritten]

    # The worker's side.

    @property
    def granted_epoch(self) -> Epoch:
        return Epoch(self._words[_GRANTED_EPOCH])

    @property
    def throttle(self) -> float:
        return self._words[_THROTTLE] / _THROTTLE_UNITS

    @property
    def power_button_presses(self) -> int:
        return self._words[_PRESSES]

    @property
    def is_freeze_requested(self) -> bool:
        return bool(self._words[_FREEZE])

    @property
    def is_load_requested(self) -> bool:
        return bool(self._words[_LOAD])

    def read_spec(self) -> VmSpec:
        """Return the newest specification. It is new while `is_spec_applied` is false."""
        text = os.pread(self.fd, os.fstat(self.fd).st_size - _BLOCK_BYTES, _BLOCK_BYTES)
        spec: VmSpec = SPEC_SCHEMA.unpack(json.loads(text))
        return spec

    def set_spec_applied(self) -> None:
        self._words[_SPEC_APPLIED] = self._words[_SPEC]

    def set_lost_data(self) -> None:
        self._words[_LOST_DATA] = 1

    def set_loaded(self) -> None:
        self._words[_LOADED] = 1

    def set_state_pending(self, is_pending: bool) -> None:
        self._words[_STATE_PENDING] = is_pending

    def set_tracked_pid(self, pid: int) -> None:
        self._words[_TRACKED_PID] = pid

    def set_readiness(self, readiness: Readiness, now_ns: int) -> None:
        if readiness is Readiness.READY:
            self._words[_READY_AT] = now_ns
        self._words[_READINESS] = readiness.value

    def set_reset(self, now_ns: int) -> None:
        self._words[_RESET_AT] = now_ns

    def set_rebooted(self, now_ns: int) -> None:
        self._words[_REBOOTED_AT] = now_ns

    def set_frozen(self, is_frozen: bool) -> None:
        self._words[_FROZEN] = is_frozen

    def set_takes_requests(self, takes_requests: bool) -> None:
        self._words[_TAKES_REQUESTS] = takes_requests

    def set_applied_revision(self, revision: int) -> None:
        self._words[_APPLIED_REVISION] = revision

    def set_guest_behind(self, is_behind: bool) -> None:
        self._words[_GUEST_BEHIND] = is_behind

    def set_qemu_stopped(self, is_stopped: bool) -> None:
        self._words[_QEMU_STOPPED] = is_stopped

    def set_clock_offset_s(self, offset_s: float, uncertainty_s: float) -> None:
        self._words[_CLOCK_UNCERTAINTY] = max(0, round(uncertainty_s * 1e6))
        self._words[_CLOCK_OFFSET] = round(offset_s * 1e6) % 2**64

    def begin_pause(self, holds: Hold) -> None:
        """Note the cause of a pause that takes time. By its reply, the holds may have changed."""
        if self._is_running:
            self._end_span(holds)
            self._is_pausing = True

    def write_reply(self, sequence: int, state: WorkerState, epoch: Epoch, now_ns: int) -> None:
        if state is WorkerState.RUNNING and (self._is_pausing or not self._is_running):
            self._begin_span(now_ns)
        elif state is WorkerState.PAUSED and self._is_running:
            at = _span_word(self.span_count - 1)
            # QEMU may have stopped the guest before the last report of progress.
            self._words[at + _SPAN_ENDED] = min(now_ns, self._words[at + _SPAN_ENDED])
            if not self._is_pausing:
                self._end_span(self.command.holds)
        self._is_pausing = False
        self._words[_EPOCH] = epoch
        self._words[_CHANGED] = now_ns
        self._words[_REPLY] = sequence << 8 | state.value
        self._is_running = state is WorkerState.RUNNING

    def write_progress(self, steps: int, bytes_written: int, now_ns: int) -> None:
        self._words[_STEPS] = steps
        self._words[_WRITTEN] = bytes_written
        self._words[_BEAT] = now_ns
        if not self._is_running or self._words[_FROZEN]:
            return
        at = _span_word(self.span_count - 1)
        ended_ns = self._words[at + _SPAN_ENDED]
        is_break = now_ns - ended_ns > _SPAN_BREAK_NS
        if self._is_pausing and (is_break or ended_ns == self._words[at + _SPAN_BEGAN]):
            return  # a slow stop is part of the pause, and so is one that follows a break
        if is_break:
            self._begin_span(now_ns)
        else:
            self._words[at + _SPAN_ENDED] = now_ns

    def _end_span(self, holds: Hold) -> None:
        # Without a hold, the worker has noticed by itself that the lease expired.
        self._words[_span_word(self.span_count - 1) + _SPAN_HOLDS] = (holds or Hold.LEASE).value

    def _begin_span(self, now_ns: int) -> None:
        at = _span_word(self.span_count)
        self._words[at + _SPAN_BEGAN] = now_ns
        self._words[at + _SPAN_ENDED] = now_ns
        self._words[at + _SPAN_HOLDS] = Hold.NONE.value
        self._words[_SPAN_COUNT] += 1

    def set_filled(self, filled_bytes: int) -> None:
        self._words[_FILLED] = filled_bytes

    def set_address(self, address: int) -> None:
        self._words[_ADDRESS] = address

    def set_reason(self, reason: str) -> None:
        self._write_text(_REASON_BYTE, reason)

    def set_pause_failure(self, reason: str) -> None:
        self._write_text(_PAUSE_FAILURE_BYTE, reason)

    def _write_text(self, offset: int, text: str) -> None:
        start, data = offset + 8, text.encode(errors="backslashreplace")[:_TEXT_BYTES_MAX]
        self._bytes[start : start + len(data)] = data
        self._words[offset // 8] = len(data)


class LeasePage(_SharedPage):
    """The expiry of the node's lease. Written by the agent and enforced by every worker."""

    def __init__(self, fd: int, writable: bool) -> None:
        super().__init__(fd, writable)
        self._ends = self._bytes.cast("d")

    @classmethod
    def create(cls) -> "LeasePage":
        """Create a lease page with an expiry of 0, which means no lease."""
        return cls(create_shared("lease", _BLOCK_BYTES), writable=True)

    @classmethod
    def open_readonly(cls, fd: int) -> "LeasePage":
        """Map the agent's lease page read-only, in a worker."""
        return cls(fd, writable=False)

    @property
    def end_s(self) -> float:
        return self._ends[0]

    @end_s.setter
    def end_s(self, end_s: float) -> None:
        self._ends[0] = end_s

    def close(self) -> None:
        self._ends.release()
        super().close()

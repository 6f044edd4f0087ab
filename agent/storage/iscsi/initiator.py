"""The state machine of one iSCSI session, from login to logout, at error recovery level 0.

Inputs are PDUs (`on_pdu`), time (`tick`) and requests (`submit`, `manage`, `logout`). After each
call, the I/O layer drains `outgoing` and `finished`. Once `end_reason` is set nothing more is sent,
and the commands in `unanswered` may or may not have been executed.
"""

from collections import deque
from collections.abc import Callable
from typing import Any

from agent.storage.iscsi.errors import LoginRefused
from agent.storage.iscsi.login import FIRST_CMD_SN, Identity, LoggedIn, Login
from agent.storage.iscsi.session_states import Phase, Request, SessionTimeouts
from agent.storage.iscsi.tasks import Task
from protocol.iscsi.digests import Buffer
from protocol.iscsi.errors import BadPdu, IscsiError
from protocol.iscsi.negotiation import SessionParameters
from protocol.iscsi.pdus import Pdu
from protocol.iscsi.requests import (
    NO_TAG,
    Attribute,
    DataOut,
    LogoutReason,
    LogoutRequest,
    NopOut,
    ScsiCommand,
    TaskFunction,
    TaskManagementRequest,
    TextRequest,
)
from protocol.iscsi.responses import (
    R2T,
    AsyncEvent,
    AsyncMessage,
    DataIn,
    LoginResponse,
    LogoutResponse,
    NopIn,
    Reject,
    ScsiResponse,
    TaskManagementResponse,
    TextResponse,
)

_MASK, _HALF = 0xFFFF_FFFF, 0x8000_0000
_DATA_IN = 0x25


class Session:
    """One session. A protocol violation by the target ends the session and raises nothing."""

    def __init__(self, identity: Identity, timeouts: SessionTimeouts) -> None:
        self.identity = identity
        self.phase = Phase.LOGIN
        self.end_reason = ""
        self.refused = False
        """Whether the session ended because the target refused the login."""

        self.agreed = SessionParameters()
        self.portal_group: int | None = None
        self.outgoing: list[Pdu] = []
        self.finished: list[Task] = []
        self.answered: list[Request] = []
        self._timeouts = timeouts
        self._login = Login(identity)
        self._tasks: dict[int, Task] = {}
        self._waiting: deque[Task] = deque()
        """Commands waiting for the target's command window to open."""

        self._requests: dict[int, Request] = {}
        self._ping: int | None = None
        self._tag = 0
        self._cmd_sn = FIRST_CMD_SN
        self._max_cmd_sn = FIRST_CMD_SN
        self._exp_stat_sn = 0
        self._last_received_at = 0.0
        self._request_sent_at = 0.0
        self._unsent_bytes = 0
        self._oldest_tag: int | None = None
        self._oldest_ended_at = 0.0
        self._handlers: dict[type, Callable[[Any], None]] = {
            DataIn: self._on_data_in,
            ScsiResponse: self._on_scsi_response,
            R2T: self._on_r2t,
            NopIn: self._on_nop_in,
            TaskManagementResponse: self._on_request_response,
            TextResponse: self._on_request_response,
            LogoutResponse: self._on_logout_response,
            AsyncMessage: self._on_async_message,
            Reject: self._on_reject,
        }

    @property
    def unanswered(self) -> list[Task]:
        """Commands that are in flight or queued."""
        return [*self._tasks.values(), *self._waiting]

    def take_unanswered(self) -> list[Task]:
        """Remove and return the unanswered commands, after the session has ended."""
        remaining = self.unanswered
        self._tasks.clear()
        self._waiting.clear()
        return remaining

    def take_unanswered_requests(self) -> list[Request]:
        """Remove and return the unanswered non-SCSI requests, after the session has ended."""
        remaining = list(self._requests.values())
        self._requests.clear()
        return remaining

    def start(self, now: float) -> None:
        """Start the login, once the TCP connection is established."""
        self._last_received_at = self._request_sent_at = now
        self.outgoing.append(self._login.first_request())

    def submit(self, task: Task, now: float) -> None:
        """Send the command, or queue it until the command window allows it."""
        assert self.phase is Phase.FULL, self.phase
        task.sent_at = now
        if self._waiting or (self._max_cmd_sn - self._cmd_sn) & _MASK >= _HALF:
            self._waiting.append(task)
        else:
            self._send(task)

    def manage(self, function: TaskFunction, lun: int, task: Task | None, waiter: Any) -> None:
        """Send a task management request: abort a command or a task set, or reset the LUN."""
        assert self.phase is Phase.FULL, self.phase
        tag = self._next_tag()
        self._requests[tag] = Request(waiter)
        known = task is not None and self._tasks.get(task.tag) is task
        referenced_tag = task.tag if task is not None and known else NO_TAG
        request = TaskManagementRequest(
            function, lun, tag, referenced_tag, self._cmd_sn, self._exp_stat_sn, self._cmd_sn
        )
        self.outgoing.append(request)

    def send_text(self, text: bytes, waiter: Any) -> None:
        """Send a text request, such as SendTargets."""
        assert self.phase is Phase.FULL, self.phase
        tag = self._next_tag()
        self._requests[tag] = Request(waiter)
        self.outgoing.append(
            TextRequest(tag, NO_TAG, self._cmd_sn, self._exp_stat_sn, immediate=True, data=text)
        )

    def logout(self) -> None:
        """Log out; the target then ends the session."""
        if self.phase is Phase.FULL:
            self.phase = Phase.LEAVING
            tag = self._next_tag()
            reason = LogoutReason.CLOSE_SESSION
            self.outgoing.append(LogoutRequest(reason, tag, 0, self._cmd_sn, self._exp_stat_sn))
        elif self.phase is Phase.LOGIN:
            self.end("the session was closed during login")

    def end(self, reason: str) -> None:
        """End the session at once and discard unsent PDUs."""
        if self.phase is not Phase.ENDED:
            self.phase, self.end_reason = Phase.ENDED, reason
            self.outgoing.clear()

    def data_in_buffer(self, header: Buffer, length: int) -> memoryview | None:
        """Return the part of the reader's buffer into which a Data-In payload can be received."""
        if header[0] & 0x3F != _DATA_IN:
            return None
        task = self._tasks.get(int.from_bytes(header[16:20], "big"))
        if task is None:
            return None
        at = int.from_bytes(header[40:44], "big")
        if at != task.received_bytes or at + length > len(task.target):
            return None
        return task.target[at : at + length]

    def on_pdu(self, pdu: Pdu, now: float) -> None:
        """Handle one PDU from the target."""
        self._last_received_at = now
        try:
            if self.phase is Phase.LOGIN:
                self._on_login_response(pdu)
            elif self.phase is not Phase.ENDED:
                handler = self._handlers.get(type(pdu))
                if handler is None:
                    raise BadPdu(f"unexpected {type(pdu).__name__} from the target")
                handler(pdu)
        except LoginRefused as error:
            self.refused = True
            self.end(error.message)
        except IscsiError as error:
            self.end(f"protocol violation by the target: {error.message}")

    def on_bytes(self, now: float) -> None:
        """Note that part of a PDU has arrived. On a slow link, a whole one takes seconds."""
        self._last_received_at = now

    def tick(self, now: float, unsent_bytes: int = 0) -> None:
        """Send pings and check timeouts. Call this a few times per second.

        `unsent_bytes` is what TCP has yet to deliver. A ping waits behind that, so a backlog that
        shrinks counts as a reply. One that is gone does not: a proxy may have taken it.
        """
        if 0 < unsent_bytes < self._unsent_bytes:
            self._last_received_at = now
        self._unsent_bytes = unsent_bytes
        timeouts = self._timeouts
        if self.phase is Phase.LOGIN:
            if now - self._request_sent_at > timeouts.login_s:
                self.end(f"login timed out after {timeouts.login_s:g} s")
        elif self.phase is Phase.LEAVING:
            if now - self._last_received_at > timeouts.ping_timeout_s:
                self.end("logout timed out")
        elif self.phase is Phase.FULL:
            self._tick_full(now)

    def _tick_full(self, now: float) -> None:
        timeouts = self._timeouts
        oldest = next(iter(self._tasks.values()), None)
        if self._oldest_tag is not None and self._oldest_tag not in self._tasks:
            self._oldest_ended_at = now  # until now, the next may only have been queued behind it
        self._oldest_tag = None if oldest is None else oldest.tag
        waited_s = 0.0 if oldest is None else now - max(oldest.sent_at, self._oldest_ended_at)
        if waited_s > timeouts.command_s:
            self.end(f"a command timed out after {timeouts.command_s:g} s")
        elif self._ping is not None:
            # Any PDU after the ping counts as a reply: the NOP-In may be queued behind data.
            if (
                self._last_received_at >= self._request_sent_at
                and now - self._last_received_at <= timeouts.ping_timeout_s
            ):
                return
            if now - self._request_sent_at > timeouts.ping_timeout_s:
                self.end(f"the target has not responded for {now - self._last_received_at:.1f} s")
        elif now - self._last_received_at > timeouts.ping_interval_s:
            self._ping, self._request_sent_at = self._next_tag(), now
            self.outgoing.append(
                NopOut(self._ping, NO_TAG, self._cmd_sn, self._exp_stat_sn, immediate=True)
            )

    # ---- sending

    def _next_tag(self) -> int:
        tag = self._tag
        while tag in self._tasks or tag in self._requests or tag == self._ping:
            tag = tag + 1 if tag < NO_TAG - 1 else 0
        self._tag = tag + 1 if tag < NO_TAG - 1 else 0
        return tag

    def _send(self, task: Task) -> None:
        task.tag = tag = self._next_tag()
        self._tasks[tag] = task
        total = task.out_bytes
        head: Buffer = b""
        rest: list[tuple[int, memoryview]] = []
        if total:
            head, rest = self._unsolicited_data(task, total)
        read = len(task.target)
        command = ScsiCommand(
            task.lun,
            tag,
            total or read,
            self._cmd_sn,
            self._exp_stat_sn,
            task.cdb,
            not rest,
            read > 0,
            total > 0,
            Attribute.SIMPLE,
            False,
            head,
        )
        self._cmd_sn = self._cmd_sn + 1 & _MASK
        self.outgoing.append(command)
        if rest:
            self._send_data(task, NO_TAG, rest)

    def _unsolicited_data(
        self, task: Task, total: int
    ) -> tuple[Buffer, list[tuple[int, memoryview]]]:
        """Split off a write's immediate data and its unsolicited Data-Out segments."""
        agreed = self.agreed
        head: Buffer = b""
        sent = 0
        if agreed.immediate_bytes_max:
            _, head = task.segments(0, total, agreed.immediate_bytes_max)[0]
            sent = len(head)
        rest = []
        first = min(total, agreed.first_burst_bytes_max)
        if not agreed.initial_r2t and sent < first:
            rest = task.segments(sent, first - sent, agreed.send_bytes_max)
            sent = first
        task.sent_bytes = sent
        return head, rest

    def _send_data(self, task: Task, transfer: int, parts: list[tuple[int, memoryview]]) -> None:
        last = len(parts) - 1
        lun, tag, stat_sn = task.lun, task.tag, self._exp_stat_sn
        self.outgoing += [
            DataOut(lun, tag, transfer, stat_sn, number, at, number == last, data)
            for number, (at, data) in enumerate(parts)
        ]

    # ---- receiving

    def _on_login_response(self, pdu: Pdu) -> None:
        if not isinstance(pdu, LoginResponse):
            raise BadPdu(f"unexpected {type(pdu).__name__} during login")
        step = self._login.on_response(pdu)
        if not isinstance(step, LoggedIn):
            self.outgoing.append(step)
            return
        self.phase = Phase.FULL
        self.agreed, self.portal_group = step.agreed, step.portal_group
        self._exp_stat_sn = step.exp_stat_sn
        self._max_cmd_sn = step.max_cmd_sn

    def _update_window(self, exp_cmd_sn: int, max_cmd_sn: int) -> None:
        """Advance the command window, ignoring stale values, and send queued commands."""
        is_new = 0 < (max_cmd_sn - self._max_cmd_sn) & _MASK < _HALF
        if is_new and (max_cmd_sn - exp_cmd_sn + 1) & _MASK < _HALF:
            self._max_cmd_sn = max_cmd_sn
        while self._waiting and (self._max_cmd_sn - self._cmd_sn) & _MASK < _HALF:
            self._send(self._waiting.popleft())

    def _advance_stat_sn(self, stat_sn: int) -> None:
        """Check that StatSN is the next in sequence, and advance it."""
        if stat_sn != self._exp_stat_sn:
            raise BadPdu(f"received StatSN {stat_sn}, expected {self._exp_stat_sn}")
        self._exp_stat_sn = stat_sn + 1 & _MASK

    def _on_data_in(self, pdu: DataIn) -> None:
        task = self._tasks.get(pdu.task_tag)
        if task is None:
            raise BadPdu(f"Data-In for unknown command {pdu.task_tag}")
        length = len(pdu.data)
        if (
            pdu.offset != task.received_bytes
            or pdu.offset + length > len(task.target)
            or pdu.data_sn != task.data_sn
        ):
            raise BadPdu(
                f"unexpected Data-In at offset {pdu.offset}; the next byte is {task.received_bytes}"
            )
        task.received_bytes += length
        task.data_sn += 1
        if pdu.status is not None:
            self._advance_stat_sn(pdu.stat_sn)
            del self._tasks[pdu.task_tag]
            task.status = pdu.status
            self.finished.append(task)
        self._update_window(pdu.exp_cmd_sn, pdu.max_cmd_sn)

    def _on_scsi_response(self, pdu: ScsiResponse) -> None:
        task = self._tasks.get(pdu.task_tag)
        if task is None:
            raise BadPdu(f"response to unknown command {pdu.task_tag}")
        self._advance_stat_sn(pdu.stat_sn)
        if pdu.response:
            raise BadPdu(f"the target failed to execute a command: response {pdu.response:02x}h")
        del self._tasks[pdu.task_tag]
        task.status, task.sense = pdu.status, pdu.sense
        self.finished.append(task)
        self._update_window(pdu.exp_cmd_sn, pdu.max_cmd_sn)

    def _on_r2t(self, pdu: R2T) -> None:
        task = self._tasks.get(pdu.task_tag)
        if task is None:
            raise BadPdu(f"R2T for unknown command {pdu.task_tag}")
        requested, agreed = pdu.desired_bytes, self.agreed
        remaining = task.out_bytes - task.sent_bytes
        if pdu.offset != task.sent_bytes or not 0 < requested <= min(
            remaining, agreed.burst_bytes_max
        ):
            raise BadPdu(
                f"invalid R2T for {requested} bytes at offset {pdu.offset}; {remaining} bytes "
                "remain"
            )
        if pdu.r2t_sn != task.r2t_sn or pdu.transfer_tag == NO_TAG:
            raise BadPdu("an R2T has the wrong sequence number or no transfer tag")
        task.r2t_sn += 1
        task.sent_bytes += requested
        parts = task.segments(pdu.offset, requested, agreed.send_bytes_max)
        self._send_data(task, pdu.transfer_tag, parts)
        self._update_window(pdu.exp_cmd_sn, pdu.max_cmd_sn)

    def _on_nop_in(self, pdu: NopIn) -> None:
        if pdu.task_tag != NO_TAG:
            self._advance_stat_sn(pdu.stat_sn)
            if pdu.task_tag != self._ping:
                raise BadPdu("reply to a ping that was not sent")
            self._ping = None
        if pdu.transfer_tag != NO_TAG:
            pong = NopOut(
                NO_TAG,
                pdu.transfer_tag,
                self._cmd_sn,
                self._exp_stat_sn,
                pdu.lun,
                immediate=True,
                data=bytes(pdu.data),
            )
            self.outgoing.append(pong)
        self._update_window(pdu.exp_cmd_sn, pdu.max_cmd_sn)

    def _on_request_response(self, pdu: TaskManagementResponse | TextResponse) -> None:
        request = self._requests.get(pdu.task_tag)
        if request is None:
            raise BadPdu(f"response to unknown request {pdu.task_tag}")
        self._advance_stat_sn(pdu.stat_sn)
        del self._requests[pdu.task_tag]
        request.response = pdu
        self.answered.append(request)
        self._update_window(pdu.exp_cmd_sn, pdu.max_cmd_sn)

    def _on_logout_response(self, pdu: LogoutResponse) -> None:
        if self.phase is not Phase.LEAVING:
            raise BadPdu("logout response without a logout request")
        self.end("logged out")

    def _on_async_message(self, pdu: AsyncMessage) -> None:
        self._advance_stat_sn(pdu.stat_sn)
        match pdu.event:
            case AsyncEvent.LOGOUT_WANTED | AsyncEvent.CONNECTION_DROPS | AsyncEvent.SESSION_DROPS:
                self.end("the target ended the session")
            case AsyncEvent.SCSI | AsyncEvent.NEGOTIATE:
                self._update_window(pdu.exp_cmd_sn, pdu.max_cmd_sn)
            case _:
                raise BadPdu(f"unsupported asynchronous event {pdu.event}")

    def _on_reject(self, pdu: Reject) -> None:
        self.end(f"the target rejected a PDU with reason {pdu.reason:02x}h")

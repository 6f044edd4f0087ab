"""Task management (RFC 7143 section 11.5): which tasks a request aborts, and when it completes."""

from typing import Protocol

from protocol.iscsi.names import lun_number
from protocol.iscsi.pdus import Pdu
from protocol.iscsi.requests import TaskFunction, TaskManagementRequest
from protocol.iscsi.responses import TaskManagementResponse, TaskResponseCode
from san.nexus import Nexus
from san.tasks import Task, TaskSet

NEEDS_LUN = {
    TaskFunction.ABORT_TASK_SET,
    TaskFunction.CLEAR_TASK_SET,
    TaskFunction.LOGICAL_UNIT_RESET,
}


class ManagedSession(Protocol):
    """The session that received the request."""

    nexus: Nexus

    def send(self, pdu: Pdu) -> None: ...

    def numbers(self) -> tuple[int, int, int]: ...

    def task(self, tag: int) -> Task | None: ...

    def tasks(self, lun: int) -> list[Task]: ...


class TaskManager:
    """Handles one session's requests. Responds only after all affected tasks have ended."""

    def __init__(self, session: ManagedSession, tasks: TaskSet) -> None:
        self._session = session
        self._tasks = tasks

    def handle(self, pdu: TaskManagementRequest) -> None:
        units = self._tasks.units
        lun = lun_number(pdu.lun)
        if pdu.function in NEEDS_LUN and (lun is None or lun not in units.units):
            self._answer(pdu, TaskResponseCode.NO_LUN)
            return
        match pdu.function:
            case TaskFunction.ABORT_TASK:
                task = self._session.task(pdu.referenced_tag)
                if task is None:
                    self._answer(pdu, TaskResponseCode.NO_TASK)
                else:
                    self._abort(pdu, [task])
            case TaskFunction.ABORT_TASK_SET:
                assert lun is not None
                self._abort(pdu, self._session.tasks(lun))
            case TaskFunction.CLEAR_TASK_SET:
                self._abort(pdu, self._tasks.find(lun=lun))
            case TaskFunction.LOGICAL_UNIT_RESET:
                assert lun is not None
                units.reset(lun)
                self._abort(pdu, self._tasks.find(lun=lun))
            case TaskFunction.TARGET_WARM_RESET:
                for number in units.units:
                    units.reset(number)
                self._abort(pdu, self._tasks.find())
            case _:
                self._answer(pdu, TaskResponseCode.NOT_SUPPORTED)

    def _abort(self, pdu: TaskManagementRequest, tasks: list[Task]) -> None:
        """Abort `tasks`. Only those of other nexuses get a TASK ABORTED status."""
        own = self._session.nexus
        self._tasks.abort(
            tasks,
            lambda: self._answer(pdu, TaskResponseCode.DONE),
            lambda task: task.owner.nexus != own,
        )

    def _answer(self, pdu: TaskManagementRequest, answer: TaskResponseCode) -> None:
        self._session.send(TaskManagementResponse(pdu.task_tag, *self._session.numbers(), answer))

"""Routes commands to a target's logical units, and answers for LUNs that do not exist."""

from collections.abc import Mapping, Sequence

from protocol.iscsi.digests import Buffer
from protocol.scsi import sense
from protocol.scsi.capacity import write_luns
from protocol.scsi.commands import Command, Inquiry, ReportLuns, RequestSense
from protocol.scsi.inquiry import StandardInquiry
from san.logical_unit import GOOD, LogicalUnit, data_result
from san.medium import Failure, MediumOperation
from san.nexus import Nexus
from san.results import CommandResult, Work, check_condition

SELECT_KNOWN = (0, 2)
SELECT_WELL_KNOWN = 1


class Units:
    """The logical units by LUN. The session layer's only interface to them."""

    def __init__(self, units: Mapping[int, LogicalUnit]) -> None:
        self.units = dict(units)

    # ---- nexuses

    def on_login(self, nexus: Nexus) -> None:
        """Queue each unit's initial unit attention for a new session."""
        for unit in self.units.values():
            unit.attentions.on_login(nexus)

    def reset(self, lun: int) -> None:
        """Queue a reset unit attention for every nexus, including the requester.

        Reservations are kept.
        """
        unit = self.units.get(lun)
        if unit is not None:
            for nexus in unit.attentions.known():
                unit.attentions.add(nexus, sense.UNIT_RESET)

    # ---- commands

    def block_bytes(self, lun: int) -> int:
        """Return the block size for computing a transfer length, or 0 for an unknown LUN."""
        unit = self.units.get(lun)
        return 0 if unit is None else unit.properties.block_bytes

    def admit(self, nexus: Nexus, lun: int, command: Command) -> CommandResult | None:
        """Check a command before its data is fetched.

        Return an early result, or None to proceed.
        """
        unit = self.units.get(lun)
        if unit is None or isinstance(command, ReportLuns):
            return self._answer_as_target(lun, command)
        return unit.admit(nexus, command)

    def execute(
        self, nexus: Nexus, lun: int, command: Command, buffers: Sequence[Buffer] = ()
    ) -> CommandResult | Work:
        """Return the command's result, or the operations that must run first."""
        unit = self.units.get(lun)
        if unit is None or isinstance(command, ReportLuns):
            return self._answer_as_target(lun, command)
        return unit.execute(nexus, command, buffers)

    def on_failure(
        self, lun: int, operation: MediumOperation, failure: Failure, block: int | None = None
    ) -> CommandResult:
        """Return the result of a command whose operation failed. Its remaining ones are dropped."""
        return self.units[lun].on_failure(operation, failure, block)

    # ---- commands that the target answers itself

    def _answer_as_target(self, lun: int, command: Command) -> CommandResult:
        match command:
            case ReportLuns(length, select):
                return self._report_luns(length, select)
            case Inquiry(page=None):
                return data_result(StandardInquiry(present=False).write(), command)
            case Inquiry():
                return check_condition(sense.INVALID_FIELD_IN_CDB)
            case RequestSense(descriptor=wants_descriptor):
                write = sense.descriptor if wants_descriptor else sense.fixed
                return data_result(write(sense.UNIT_NOT_SUPPORTED), command)
        return check_condition(sense.UNIT_NOT_SUPPORTED)

    def _report_luns(self, length: int, select: int) -> CommandResult:
        if select == SELECT_WELL_KNOWN:
            luns: tuple[int, ...] = ()
        elif select in SELECT_KNOWN:
            luns = tuple(sorted(lun for lun, unit in self.units.items() if unit.lost is None))
        else:
            return check_condition(sense.INVALID_FIELD_IN_CDB)
        return CommandResult(GOOD.status, write_luns(luns)[:length])

"""A session's sequence numbers: the CmdSN window and StatSN."""

import enum

from protocol.iscsi.serial import after, distance, is_within


class WindowPosition(enum.Enum):
    """The position of a CmdSN relative to the window."""

    NEXT = "the next expected command"
    OUTSIDE = "outside the window: to be ignored"
    GAP = "an earlier command is missing, and cannot arrive later on a single connection"


class CommandWindow:
    """A window of `depth` outstanding commands. It advances by one as each command ends."""

    __slots__ = ("exp_cmd_sn", "max_cmd_sn", "stat_sn")

    def __init__(self, exp_cmd_sn: int, depth: int, stat_sn: int) -> None:
        self.exp_cmd_sn = exp_cmd_sn
        self.max_cmd_sn = after(exp_cmd_sn, depth - 1)
        self.stat_sn = stat_sn

    def take(self, cmd_sn: int) -> WindowPosition:
        """Classify a non-immediate command's CmdSN, and consume it if it is the next one."""
        if not is_within(cmd_sn, self.exp_cmd_sn, self.max_cmd_sn):
            return WindowPosition.OUTSIDE
        if distance(self.exp_cmd_sn, cmd_sn):
            return WindowPosition.GAP
        self.exp_cmd_sn = after(cmd_sn)
        return WindowPosition.NEXT

    def make_room(self) -> None:
        self.max_cmd_sn = after(self.max_cmd_sn)

    def next_stat_sn(self) -> int:
        """Return the StatSN for the current response, and advance it."""
        stat_sn = self.stat_sn
        self.stat_sn = after(stat_sn)
        return stat_sn

"""Refuses the values of settings that hvlab cannot apply. The tables of settings declare them."""

from collections.abc import Mapping

from coordinator.requests import Declined
from protocol.error_codes import ErrorCode
from protocol.vm_settings.setting import Value, VmSetting, unemulated_changes


def refusal(message: str) -> Declined:
    return Declined(ErrorCode.NOT_EMULATED, message, is_lab_limit=True)


def check(
    table: Mapping[str, VmSetting], new: object, old: object = None, *, is_linux: bool = False
) -> Declined | None:
    """Decline a change from `old`, or from the defaults, to `new`. Both have the table's fields."""
    names = [name for name, setting in table.items() if setting.unemulated]
    values = {name: getattr(new, name) for name in names}
    before = None if old is None else {name: getattr(old, name) for name in names}
    return check_values(table, values, before, is_linux=is_linux)


def check_values(
    table: Mapping[str, VmSetting],
    new: Mapping[str, Value],
    old: Mapping[str, Value] | None,
    *,
    is_linux: bool = False,
) -> Declined | None:
    message = next(unemulated_changes(table, new, old, is_linux=is_linux), None)
    return None if message is None else refusal(message)

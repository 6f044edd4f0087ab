"""The list of what an import could not carry over."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any

from lab.topology.condition import Unknown
from protocol.naming import escape_controls
from protocol.vm_settings.setting import Kind, VmSetting, unemulated_changes
from windows.importing.collected import Settings, as_word

SUBJECTS_SHOWN = 5
_TYPES = {Kind.FLAG: bool, Kind.NUMBER: int, Kind.MEMORY: int, Kind.TEXT: str, Kind.CHOICE: str}


def _is_valid(setting: VmSetting, value: Any) -> bool:
    has_type = type(value) is _TYPES[setting.kind]
    return has_type and setting.accepts(value)


class Report:
    """Differences between the cluster and its topology, with the objects that each affects."""

    def __init__(self) -> None:
        self._subjects: dict[str, dict[str, None]] = defaultdict(dict)
        self._unknowns: dict[str, Unknown] = {}
        self._vms: dict[str, dict[str, None]] = defaultdict(dict)

    def add(
        self, subject: str, message: str, unknown: Unknown | None = None, vms: Iterable[str] = ()
    ) -> None:
        """Record a difference. `unknown` is what it leaves open, for `vms` or else for all."""
        self._subjects[message][subject] = None
        if unknown is not None:
            self._unknowns[message] = unknown
            self._vms[message].update(dict.fromkeys(vms))

    def add_for_vm(self, vm: str, message: str, unknown: Unknown | None = None) -> None:
        self.add(f"VM {vm}", message, unknown, vms=[vm])

    def section(self) -> list[dict[str, Any]]:
        """Return the topology's `not_carried_over`."""
        entries = []
        for message, subjects in self._subjects.items():
            entry: dict[str, Any] = {
                "subjects": list(map(escape_controls, subjects)),
                "message": escape_controls(message),
            }
            if unknown := self._unknowns.get(message):
                entry["unknown"] = unknown.value
            if vms := self._vms.get(message):
                entry["vms"] = list(vms)
            entries.append(entry)
        return entries

    def data(self) -> list[dict[str, Any]]:
        return [
            {"message": message, "subjects": list(subjects)}
            for message, subjects in self._subjects.items()
        ]

    def lines(self) -> list[str]:
        lines = []
        for message, subjects in self._subjects.items():
            shown, more = list(subjects)[:SUBJECTS_SHOWN], len(subjects) - SUBJECTS_SHOWN
            others = f" and {more} more" if more > 0 else ""
            lines.append(escape_controls(f"{', '.join(shown)}{others}: {message}"))
        return lines

    def carry(
        self, subject: str, given: Settings, table: Mapping[str, VmSetting]
    ) -> dict[str, Any]:
        """Return the settings that differ from the defaults, by key. Report the invalid ones."""
        carried = {}
        for name, value in given.items():
            setting, value = table.get(name), as_word(name, value)
            if setting is None:
                self.add(subject, f"the unknown setting {name} is skipped")
            elif value is None or value == setting.default:
                continue
            elif not _is_valid(setting, value):
                self.add(subject, f"{name} {value!r:.40} is skipped: expected {setting.expected}")
            elif setting.unemulated and any(unemulated_changes(table, {name: value})):
                self.add(subject, f"{name} {value!r:.40} is skipped: {setting.unemulated.reason}")
            else:
                carried[setting.name] = value
        return carried

"""A valid value other than the default for every setting in the table."""

from protocol.vm_settings.setting import Kind
from protocol.vm_settings.table import SETTINGS

SWITCH = "external"
CHOSEN = {
    "boot_order": "Network:1",
    "memory_minimum": 1 << 20,
    "memory_maximum": 64 << 20,
    "processor_reserve": 10,
    "processor_limit": 50,
    "version": "5.0",
}
"""The values of settings that a rule ties to other settings."""


def _sample(setting):
    match setting.kind:
        case Kind.FLAG:
            return not setting.default
        case Kind.NUMBER:
            return setting.minimum if setting.default == setting.maximum else setting.maximum
        case Kind.MEMORY:
            return max(2 << 20, 2 * setting.minimum)
        case Kind.CHOICE:
            return next(choice for choice in setting.choices if choice != setting.default)
        case Kind.TEXT:
            return SWITCH if setting.name == "switch" else f'"é" <{setting.name}>'


SAMPLES = {name: CHOSEN.get(name, _sample(setting)) for name, setting in SETTINGS.items()}
REFUSED = {
    name
    for name, setting in SETTINGS.items()
    if setting.unemulated and not setting.unemulated.only_linux
    if setting.unemulated.refusal(name, SAMPLES[name])
}
"""The settings whose sample no VM can be given."""

ACCEPTED = SAMPLES | {name: SETTINGS[name].default for name in REFUSED}


def options(values):
    """Return the command line options for these values."""
    words = []
    for name, value in values.items():
        text = ("on" if value else "off") if isinstance(value, bool) else str(value)
        words += [SETTINGS[name].option, text]
    return words

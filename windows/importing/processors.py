"""Finds hvlab's processor model for the name that a real processor reports."""

import re

from protocol.processors import PROCESSORS, Maker

NAME_CHARS_MAX = 256
"""How much of a name the patterns search. A processor reports at most 48 characters."""

_SCALABLE = r"Xeon\S* (?:Bronze|Silver|Gold|Platinum) \d"
_MODELS = (
    (r"Xeon\S* (?:CPU )?E[57]-\d{4}\w? v([234])\b", r"Xeon E5-2600 v\1"),
    (r"Xeon\S* (?:CPU )?E5-\d{4}\w?(?: 0)?(?: @|$)", "Xeon E5-2600"),
    (_SCALABLE + r"([1-4])\d\d(?!HL?\b)", r"Xeon Gold 6\g<1>00"),  # the H models have other cores
    (r"Xeon\S* (?:CPU )?[ELWX]?(\d\d)\d\d\b", r"Xeon \g<1>00"),
    (r"Opteron\S* (?:Processor )?(\d\d)\d\d\b", r"Opteron \g<1>00"),
    (r"EPYC\S* ([79])\w\w(\d)", r"EPYC \g<1>00\2"),
)
"""Patterns of the names that processors report, and their models."""


def processor_model(name: str) -> tuple[str, bool]:
    """Return the model for a processor's name, and whether it is only its maker's newest."""
    for pattern, model in _MODELS:
        match = re.search(pattern, " ".join(name.split())[:NAME_CHARS_MAX], re.IGNORECASE)
        if match and match.expand(model) in PROCESSORS:
            return match.expand(model), False
    maker = Maker.AMD if "AMD" in name else Maker.INTEL
    models = [processor.name for processor in PROCESSORS.values() if processor.maker is maker]
    return models[-1], True

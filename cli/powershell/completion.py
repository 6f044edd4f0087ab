"""What may stand where somebody is typing: a command, a parameter, or the name of a thing."""

import re
from collections.abc import Iterable, Mapping, Sequence

from cli.powershell.binding import COMMON, INPUT, Parameter, chosen
from cli.powershell.cmdlets import Cmdlet
from cli.powershell.values import Failure, Names
from cli.session import Choice

BEGINS = re.compile(r"[|;{(\n=]\s*")
"""Behind one of these a command begins."""

LISTED = re.compile(r"""('[^']*'|"[^"]*"|[^\s'",]+)\s*,\s*""")
"""One item of a list that goes on: the next is for the same parameter."""

WORD = re.compile(r"""'[^']*'?|"[^"]*"?|[^\s'",]+""")


def choices(
    typed: str,
    cmdlets: Sequence[Cmdlet],
    things: Mapping[str, Sequence[str]],
    variables: Iterable[str] = (),
) -> list[Choice]:
    """For what stands before the cursor; `things` are names in the cluster by what they name."""
    command = LISTED.sub("", BEGINS.split(typed)[-1])
    words = WORD.findall(command)
    open_quote = (
        words and words[-1][0] in "'\"" and (len(words[-1]) == 1 or words[-1][-1] != words[-1][0])
    )
    last = words.pop() if words and (open_quote or command[-1:].strip()) else ""
    if last.startswith("$"):
        return fitting(last, [(f"${name}", "") for name in variables])
    if not words:
        return fitting(last, [(one.name, one.summary) for one in cmdlets])
    names = Names([(name, one) for one in cmdlets for name in (one.name, *one.aliases)])
    cmdlet = names.get(words[0])
    if cmdlet is None:
        return []
    parameters = (*cmdlet.parameters, INPUT, *COMMON)
    if last.startswith("-"):
        return fitting(last, [(f"-{one.name}", "") for one in parameters])
    parameter = meant(parameters, words[1:])
    if parameter is None:
        return []
    known = [one.name for one in cmdlets] if parameter.names == "cmdlet" else []
    known += [*parameter.choices, *things.get(parameter.names, ())]
    return fitting(last, [(quoted(name), parameter.names) for name in known])


def meant(parameters: Sequence[Parameter], words: Sequence[str]) -> Parameter | None:
    """The parameter that the next word is for."""
    position = 1
    waiting: Parameter | None = None
    for word in words:
        if word.startswith("-"):
            try:
                waiting = chosen(parameters, word.strip("-:"))
            except Failure:
                return None
            waiting = None if waiting.kind == "switch" else waiting
        elif waiting is not None:
            waiting = None
        else:
            position += 1
    return waiting or next((one for one in parameters if one.position == position), None)


def quoted(name: str) -> str:
    return f'"{name}"' if re.search(r"[^\w.-]", name) else name


def fitting(typed: str, known: Iterable[tuple[str, str]]) -> list[Choice]:
    begun = typed.strip("'\"").casefold()
    return [
        Choice(text, len(typed), about)
        for text, about in known
        if text.strip('"').casefold().startswith(begun)
    ]

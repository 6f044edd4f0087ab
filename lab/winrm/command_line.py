"""Decide what a WinRS command line runs.

There is no cmd.exe. A line starts PowerShell or another program of the node, or is `echo`, `exit`
or `hostname`. Programs of the lab's machine are not looked up: they would answer for that machine.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

REMEDY = "run it in PowerShell instead"
LINE_CHARS_MAX = 32767

# powershell.exe accepts any prefix of an option that is at least as long as the one given here.
_LAST_OPTIONS = {"command": "c", "file": "f"}
_VALUE_OPTIONS = {
    "encodedcommand": "e",
    "ec": "ec",
    "encodedarguments": "encodeda",
    "ea": "ea",
    "inputformat": "inp",
    "if": "if",
    "workingdirectory": "wo",
    "wd": "wd",
}
_FORMAT_OPTIONS = {"outputformat": "o", "of": "of"}
_WINDOWS_VALUE_OPTIONS = {"executionpolicy": "ex", "ep": "ep", "windowstyle": "w", "version": "v"}
_WINDOWS_SWITCHES = {"sta": "sta", "mta": "mta"}


@dataclass(frozen=True, slots=True)
class RunPowerShell:
    arguments: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class RunProgram:
    name: str
    arguments: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Finished:
    """The result of a line that needs no process."""

    exit_code: int
    stdout: str = ""
    stderr: str = ""


Plan = RunPowerShell | RunProgram | Finished


def plan_command(
    line: str, programs: Collection[str], environment: Mapping[str, str], *, use_cmd: bool = True
) -> Plan:
    """Return what to do for `line`. `programs` names the node's programs.

    With `use_cmd`, the line is read as cmd.exe would: with variables, escapes and operators.
    """
    if len(line) > LINE_CHARS_MAX:
        return _failed(
            f"the command line is too long: Windows allows {LINE_CHARS_MAX} characters; send the "
            "script as input, or use PSRP"
        )
    while wrapped := re.fullmatch(
        r'\s*"?(?:[^\s"]*\\)?cmd(?:\.exe)?"?(?:\s+/[dqs])*\s+/c\s*(.*)', line, re.I | re.S
    ):
        line, use_cmd = _without_outer_quotes(wrapped[1].strip()), True
    if use_cmd:
        line, operator = _unescape(_expand(line, environment))
        if operator:
            return _failed(f"'{operator}' needs cmd.exe, which this node does not have: {REMEDY}")
    first, *arguments = split_arguments(line) or [""]
    name = re.split(r"[\\/]", first)[-1].lower().removesuffix(".exe")
    if name in ("powershell", "pwsh"):
        return RunPowerShell(_pwsh_arguments(arguments, is_windows=name == "powershell"))
    if not first:
        return Finished(0)
    if name == "echo":
        return Finished(0, stdout=f"{line.lstrip()[len(first) + 1 :]}\r\n")
    if name == "hostname":
        return Finished(0, stdout=f"{environment['COMPUTERNAME']}\r\n")
    if exits := re.fullmatch(r"\s*exit(?:\s+/b)?(?:\s+(-?\d{1,10}))?\s*", line, re.I):
        return Finished(int(exits[1] or 0))
    if name in programs:
        return RunProgram(name, tuple(arguments))
    return _failed(
        f"'{first[:200]}' is not recognized as an internal or external command: this node has no "
        f"cmd.exe and few Windows programs; {REMEDY}"
    )


def split_arguments(line: str) -> list[str]:
    """Split a command line by the rules of Microsoft's C runtime."""
    arguments: list[str] = []
    current: list[str] | None = None
    is_quoted = False
    tokens = re.findall(r'\\*"|\\+|\s+|[^\s"\\]+', line)[::-1]
    while tokens:
        token = tokens.pop()
        if token.isspace() and not is_quoted:
            if current is not None:
                arguments.append("".join(current))
            current = None
            continue
        current = current or []
        if not token.endswith('"'):
            current.append(token)
            continue
        pairs, is_escaped = divmod(len(token) - 1, 2)
        current.append("\\" * pairs)
        if is_escaped:
            current.append('"')
        elif is_quoted and tokens[-1:] == ['"']:
            current.append(tokens.pop())
        else:
            is_quoted = not is_quoted
    return arguments if current is None else [*arguments, "".join(current)]


def shell_environment(node: Mapping[str, str], client: Mapping[str, str]) -> dict[str, str]:
    """Return the node's environment with a client's variables, whose names have no case.

    What keeps Restart-Computer and shutdown from the lab's machine cannot be replaced: the startup
    hook, hvlab's own variables, and the search paths, to which a client can only append.
    """
    spelling = {name.upper(): name for name in node}
    result = dict(node)
    for given, value in client.items():
        name = spelling.get(given.upper(), given)
        if name.upper() in ("PATH", "PSMODULEPATH") and name in node:
            result[name] = f"{node[name]}:{value}"
        elif not (name in node and name.startswith(("HVLAB_", "DOTNET_"))):
            result[name] = value
    return result


def _pwsh_arguments(given: Sequence[str], *, is_windows: bool) -> tuple[str, ...]:
    """Translate the arguments of powershell.exe or pwsh.exe for pwsh on Linux."""
    # Otherwise errors of an encoded command are CLIXML, in a form that pywinrm does not decode.
    output_format = ["-OutputFormat", "Text"]
    result: list[str] = []
    rest = list(given)[::-1]
    while rest:
        word = rest.pop()
        option = word[1:].lower() if re.fullmatch(r"[-/]\w+", word) else None
        if option is None:
            result += ["-Command" if is_windows else "-File", word]
            break
        if _is_one_of(option, _LAST_OPTIONS):
            result.append(f"-{word[1:]}")
            break
        if _is_one_of(option, _FORMAT_OPTIONS):
            output_format[1:] = rest[-1:]
            del rest[-1:]
        elif _is_one_of(option, _VALUE_OPTIONS):
            result += [f"-{word[1:]}", *rest[-1:]]
            del rest[-1:]
        elif _is_one_of(option, _WINDOWS_VALUE_OPTIONS) and rest:
            rest.pop()
        elif not _is_one_of(option, _WINDOWS_SWITCHES):
            result.append(f"-{word[1:]}")
    return (*output_format, *result, *reversed(rest))


def _is_one_of(option: str, options: Mapping[str, str]) -> bool:
    return any(
        full.startswith(option) and option.startswith(shortest)
        for full, shortest in options.items()
    )


def _without_outer_quotes(line: str) -> str:
    """Remove the quotes around the argument of `cmd /c`, but not those of its program."""
    is_quoted = len(line) > 1 and line[0] == line[-1] == '"'
    return line[1:-1] if is_quoted and not re.match(r'"[^"]+"\s', line) else line


def _expand(line: str, environment: Mapping[str, str]) -> str:
    values = {name.upper(): value for name, value in environment.items()}
    return re.sub(r"%(\w+)%", lambda match: values.get(match[1].upper(), match[0]), line)


def _unescape(line: str) -> tuple[str, str]:
    """Remove cmd.exe's escapes. Also return the first operator outside quotes, if any."""
    parts = []
    for token in re.findall(r'"[^"]*"?|\^.?|[&|<>]+|[^"^&|<>]+', line, re.DOTALL):
        if token[0] in "&|<>":
            return line, token[:2]
        parts.append(token.removeprefix("^"))
    return "".join(parts), ""


def _failed(message: str) -> Finished:
    return Finished(1, stderr=f"{message}\r\n")

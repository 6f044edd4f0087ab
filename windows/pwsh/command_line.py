"""Decide what a Windows command line runs, for WinRS and for the node's cmd.exe.

A command starts PowerShell or another program of the node, or is `echo`, `type`, `exit` or
`hostname`. Programs of the lab's machine are not looked up: they would answer for that machine.
Only those that the user names in HVLAB_ALLOW_PROGRAMS are.
A line with operators or redirections becomes a POSIX shell script.
"""

import re
import shlex
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from windows.pwsh import cmd_syntax

SHELL = "/bin/sh"
NESTING_MAX = 10
REMEDY = "run it in PowerShell instead"
LINE_CHARS_MAX = 32767
ALLOW_VARIABLE = "HVLAB_ALLOW_PROGRAMS"
"""The programs of a real Windows that scripts may run. base/Windows/WindowsPrograms.cs reads it."""

_PWSH = '"$0/pwsh" -NoLogo -NoProfile -NonInteractive ${1:+-WorkingDirectory "$1"}'
_OPEN_MODES = {"<": "Open", ">": "Create", ">>": "Append"}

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
    ends_line: bool = field(default=False, compare=False)
    missing_program: str = ""
    """A program that the node lacks. `as_script` records it as a gap."""

    unsupported_call: str = field(default="", compare=False)
    """A call that works on Windows. It is recorded likewise."""


@dataclass(frozen=True, slots=True)
class RunScript:
    """For `sh -c`. $0 is the folder of the node's programs, and $1 an optional working folder."""

    text: str


Plan = RunPowerShell | RunProgram | RunScript | Finished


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
    planner = _Planner(programs, environment)
    return planner.line(line) if use_cmd else planner.command(line)


def as_script(plan: Plan) -> str:
    """Return the text of a `RunScript` that does what `plan` does."""
    match plan:
        case RunScript():
            return plan.text
        case RunPowerShell():
            return f"{_PWSH} {shlex.join(plan.arguments)}"
        case RunProgram():
            return f'"$0"/{shlex.join((plan.name, *plan.arguments))}'
        case Finished():
            stdout, stderr = shlex.quote(plan.stdout), shlex.quote(plan.stderr)
            leave = f"exit {min(abs(plan.exit_code), 255)}"
            end = leave if plan.ends_line else f"({leave})"
            record = _record_gap("Unknown", plan.missing_program)
            record += _record_gap("Unsupported", plan.unsupported_call)
            return f"{{ {record}printf %s {stdout} && printf %s {stderr} >&2 && {end}; }}"


@dataclass(frozen=True, slots=True)
class _Planner:
    programs: Collection[str]
    environment: Mapping[str, str]
    nesting: int = 0

    def line(self, line: str) -> Plan:
        """Plan the argument of `cmd /c`."""
        line = _expand(cmd_syntax.without_outer_quotes(line), self.environment)
        if self.nesting > NESTING_MAX or len(line) > LINE_CHARS_MAX:
            return _failed(f"the command line is too long or too deeply nested: {REMEDY}")
        try:
            tree = cmd_syntax.parse(line)
        except ValueError as exc:
            return _failed(f"the syntax of the command is incorrect: {exc}")
        if isinstance(tree, cmd_syntax.Command) and not tree.redirections:
            plan = self.command(tree.text)
            return replace(plan, ends_line=False) if isinstance(plan, Finished) else plan
        return RunScript(f"( {self._script(tree)} )")

    def command(self, text: str) -> Plan:
        """Plan one command, which has no operators."""
        if wrapped := re.fullmatch(
            r'\s*"?(?:[^\s"]*[\\/])?cmd(?:\.exe)?"?(?:\s+/[dqs])*\s+/c\s*(.*)', text, re.I | re.S
        ):
            return replace(self, nesting=self.nesting + 1).line(wrapped[1])
        first, *arguments = split_arguments(text) or [""]
        name = re.split(r"[\\/]", first)[-1].lower().removesuffix(".exe")
        if name in ("powershell", "pwsh"):
            return RunPowerShell(_pwsh_arguments(arguments, is_windows=name == "powershell"))
        if not first:
            return Finished(0)
        if echo := re.fullmatch(r'\s*@?(?:echo|"echo")(?:[\s.](.*))?', text, re.I | re.S):
            return Finished(0, stdout=f"{echo[1] or ''}\r\n")
        if name == "hostname":
            return Finished(0, stdout=f"{self.environment['COMPUTERNAME']}\r\n")
        if exits := re.fullmatch(r"\s*exit(?:\s+/b)?(?:\s+(-?\d{1,10}))?\s*", text, re.I):
            return Finished(int(exits[1] or 0), ends_line=True)
        if name == "type" and len(arguments) == 1:
            return RunScript(f'{{ file={_open(arguments[0], "<")} && cat <"$file"; }}')
        if name == "cmd":
            failure = _failed("this node's cmd.exe is not interactive: pass /c and a command")
            return replace(failure, unsupported_call="cmd without /c")
        if name in self.programs:
            return RunProgram(name, tuple(arguments))
        if allowed := self._allowed_program(name):
            is_path = first.startswith("/") and first.lower().endswith(f"/{allowed.lower()}")
            return RunScript(shlex.join((first if is_path else allowed, *arguments)))
        failure = _failed(
            f"'{first[:200]}' is not recognized as an internal or external command: this node has "
            f"few of Windows' programs and commands; {REMEDY}"
        )
        return replace(failure, missing_program=first[:200])

    def _allowed_program(self, name: str) -> str | None:
        """Return the user's spelling of a program, whose `name` is in lower case and lacks .exe."""
        allowed = map(str.strip, self.environment.get(ALLOW_VARIABLE, "").split(","))
        return next((file for file in allowed if file.lower().removesuffix(".exe") == name), None)

    def _script(self, tree: cmd_syntax.Command | cmd_syntax.Chain) -> str:
        if isinstance(tree, cmd_syntax.Chain):
            operator = "; " if tree.operator == "&" else f" {tree.operator} "
            return f"{{ {operator.join(map(self._script, tree.parts))}; }}"
        opens, redirections = "", ""
        for number, redirection in enumerate(tree.redirections):
            if redirection.mode == ">&":
                redirections += f" {redirection.stream}>&{redirection.target}"
            else:
                opens += f"file{number}={_open(redirection.target, redirection.mode)} && "
                redirections += f' {redirection.stream}{redirection.mode}"$file{number}"'
        return f"{{ {opens}{as_script(self.command(tree.text))}{redirections}; }}"


def _open(path: str, mode: str) -> str:
    """Return a shell word for the real path of a file. PowerShell opens it first, because only
    there is a C: path resolved and checked.
    """
    if path.lower() == "nul":
        return "/dev/null"
    arguments = f"$env:HVLAB_FILE, '{_OPEN_MODES[mode]}', $ExecutionContext"
    code = shlex.quote(f"exit [Hvlab.Shell.Redirection]::Open({arguments})")
    return f"$(HVLAB_FILE={shlex.quote(path)} {_PWSH} -Command {code} </dev/null)"


def _record_gap(kind: str, call: str) -> str:
    """Return a shell command that records `call` as a gap, or nothing if it is empty."""
    return f'"$0/hvlab-record-gap" {kind} {shlex.quote(call)}; ' if call else ""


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


def _expand(line: str, environment: Mapping[str, str]) -> str:
    values = {name.upper(): value for name, value in environment.items()}
    return re.sub(r"%(\w+)%", lambda match: values.get(match[1].upper(), match[0]), line)


def _failed(message: str) -> Finished:
    return Finished(1, stderr=f"{message}\r\n")

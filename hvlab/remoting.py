"""How a test reaches the nodes as an administrator would: WinRM, PowerShell and ssh."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from hvlab._shared import Gap
from hvlab.errors import Inconclusive, LabError

TIMED_OUT_LINES = 20
LINE_LENGTH_MAX = 500


@dataclass(frozen=True, slots=True, kw_only=True)
class WinrmEndpoint:
    """The address and credentials of a node's WinRM endpoint. It accepts NTLM and Basic.

    Its port speaks both HTTP and HTTPS. For `https_url`, trust the certificate in `ca_file`.

    ```python
    node1 = lab.endpoint("node1")
    session = winrm.Session(node1.url, auth=node1.auth, transport="ntlm")
    ```
    """

    node: str
    host: str
    port: int
    url: str
    user: str
    password: str = field(repr=False)
    https_url: str = ""
    ca_file: str = ""

    @property
    def auth(self) -> tuple[str, str]:
        """The user and the password."""
        return self.user, self.password


@dataclass(frozen=True, slots=True, kw_only=True)
class ErrorRecord:
    """An error that a PowerShell script wrote or threw."""

    code: str
    message: str
    command: str
    script: str = field(default="", compare=False)
    line: int = field(default=0, compare=False)
    """The line of `script`, or of code that is in no file; 0 if it is unknown."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ScriptResult:
    """What a PowerShell script produced."""

    output: list[Any]
    """The objects of the output stream, as `hvlab shell --json` prints them."""

    errors: tuple[ErrorRecord, ...]
    warnings: tuple[str, ...]
    exit_code: int
    transcript: str = field(default="", compare=False, repr=False)
    """The last MiB of all streams as text, in order, including that of `Write-Host`."""

    gaps: tuple[Gap, ...] = ()
    """Where the script met a difference between hvlab and Windows."""


class ScriptFailed(LabError):
    """A PowerShell script wrote an error or exited with another code than 0.

    `result` is its `ScriptResult`.
    """

    definite = False

    def __init__(self, result: ScriptResult) -> None:
        messages = "; ".join(error.message for error in result.errors)
        super().__init__(
            messages or f"the script exited with code {result.exit_code}",
            result.errors[0].code if result.errors else "",
        )
        self.result = result
        for gap in result.gaps:
            self.add_note(str(gap))
        if names := list(dict.fromkeys(gap.name for gap in result.gaps if not gap.accepted)):
            self.add_note(f"To allow those gaps, pass accept_gaps={names!r} to Lab or the marker.")


def script_result(answer: Mapping[str, Any], exit_code: int, transcript: str = "") -> ScriptResult:
    """Read the output of `hvlab shell --json`."""
    errors = tuple(
        ErrorRecord(
            code=error["code"],
            message=error["message"],
            command=error.get("command") or "",
            script=error.get("script", ""),
            line=error.get("line", 0),
        )
        for error in answer["errors"]
    )
    return ScriptResult(
        output=answer["output"],
        errors=errors,
        warnings=tuple(answer.get("warnings", ())),
        exit_code=exit_code,
        transcript=transcript,
        gaps=tuple(map(Gap.from_json, answer.get("gaps", ()))),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandResult:
    """What a command in a Linux VM produced."""

    stdout: str
    stderr: str
    exit_code: int


class CommandFailed(LabError):
    """A command in a Linux VM exited with another code than 0. `result` has its output."""

    definite = False

    def __init__(self, result: CommandResult) -> None:
        detail = f": {result.stderr.strip()}" if result.stderr.strip() else ""
        super().__init__(
            f"the command exited with code {result.exit_code}{detail}", "command-failed"
        )
        self.result = result


class CommandTimedOut(Inconclusive):
    """A client's program was stopped after its time. `result` has what it had printed.

    ```python
    with pytest.raises(CommandTimedOut) as stopped:
        await app.run(["./write-until-cut"], within_s=10)
    acknowledged = stopped.value.result.stdout.splitlines()
    ```
    """

    def __init__(self, program: str, within_s: float, result: CommandResult) -> None:
        output = (result.stdout + result.stderr).splitlines()[-TIMED_OUT_LINES:]
        shown = "".join(f"\n  {line[:LINE_LENGTH_MAX]}" for line in output)
        ending = f". Its last output:{shown}" if shown else ", and had printed nothing"
        super().__init__(f"{program} was stopped after {within_s:g} s{ending}")
        self.result = result

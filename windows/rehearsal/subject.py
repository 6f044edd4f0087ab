"""What is rehearsed: a PowerShell script, or a program such as ansible-playbook."""

import contextlib
import os
import re
import shlex
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from cli.errors import UsageError
from cli.io.session import FILE_BYTES_MAX
from protocol.io.text_file import read_text_file
from windows.pwsh.io.script_file import read_script

OUTSIDE_COMMANDS = re.compile(
    r"""(?<![\w$-])(
      Send-\w*Mail\w* | Invoke-(WebRequest|RestMethod|Sqlcmd) | Start-(BitsTransfer|Process)
    | Stop-Process | (Install|Save|Update|Publish)-(Module|Script|PSResource)
    | SmtpClient | WebClient | HttpClient | (Http|Ftp)?WebRequest | UdpClient | SqlConnection
    | iwr | irm | curl | wget | ssh | scp | sftp | ftp | rsync | git | sendmail
    | Connect-(Az|Mg|VI)\w+
    | (mail|slack|(win_)?uri|(win_)?get_url|delegate_to|local_action)(?=:)
    )(?![\w-])""",
    re.IGNORECASE | re.VERBOSE,
)
COMMENTS = re.compile(r"^[ \t]*(<\#.*?(\#>|\Z)|\#[^\n]*)", re.DOTALL | re.MULTILINE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Subject:
    name: str
    """The script or the program, as the user gave it."""

    arguments: Sequence[str] = ()
    is_program: bool = False
    path: str = ""
    """The file of `text`: the script, or the first text file on a program's command line."""

    text: str = ""
    loaded: Sequence["Subject"] = ()
    """The scripts and modules that it loads, and the stub files."""

    function: str = ""
    """The function that is called with `arguments` once the script has defined it."""

    answers: Sequence[str] = ()
    """The lines of its standard input."""

    @property
    def is_powershell(self) -> bool:
        return not self.is_program or self.path.lower().endswith(".ps1")

    @property
    def lines(self) -> list[str]:
        """As PowerShell counts them: a form feed, for example, ends no line."""
        return re.split(r"\r\n|\r|\n", self.text.rstrip()) if self.text else []


def typed_path(name: str) -> str:
    r"""Return the file that a Windows path such as .\patch.ps1 means, or else `name` itself."""
    posix = name.replace("\\", "/")
    if re.match(r"[A-Za-z]:/", posix):  # where WSL mounts the drives
        posix = f"/mnt/{posix[0].lower()}{posix[2:]}"
    return posix if os.path.lexists(posix) and not os.path.lexists(name) else name


def _hint_for_unreadable(name: str) -> str:
    if "\\" in name:
        return " (each backslash was also tried as /)"
    if name.startswith(".") and name[1:2].isalnum() and os.path.lexists(name[1:]):
        return f" (if you typed .\\{name[1:]}, your shell has removed the backslash: use ./)"
    return ""


def load_script(name: str, arguments: Sequence[str], *, what: str = "the script") -> Subject:
    name = typed_path(name)
    try:
        text = read_script(Path(name))
    except OSError as exc:
        hint = _hint_for_unreadable(name)
        if not (hint or name.lower().endswith(".ps1")):
            hint = " (for a program, pass --command)"
        raise UsageError(f"cannot read {what} {name}: {exc.strerror}{hint}") from exc
    path = os.path.abspath(name)  # noqa: PTH100 - as pwsh, keep symbolic links
    return Subject(name=name, arguments=arguments, path=path, text=text)


def load_program(command: str, arguments: Sequence[str]) -> Subject:
    """`command` is a program, or a whole command line."""
    try:
        program, *leading = [command] if shutil.which(command) else shlex.split(command) or [""]
    except ValueError as exc:
        raise UsageError(f"cannot parse the command {command!r}: {exc}") from exc
    if shutil.which(program) is None:
        raise UsageError(f"cannot run {program!r}: expected an executable file or one on the PATH")
    arguments = [*leading, *arguments]
    has_inventory = any(re.match(r"-[vbCDkK]*i|--inv", argument) for argument in arguments)
    if Path(program).name.startswith("ansible") and has_inventory:
        raise UsageError(
            "with its own inventory, Ansible would change those hosts and not the lab: remove -i, "
            "and name the play's groups with --group"
        )
    path, text = _first_text_file([*arguments, program])
    return Subject(name=program, arguments=arguments, is_program=True, path=path, text=text)


def _first_text_file(words: Sequence[str]) -> tuple[str, str]:
    """Only code is read: the report shows the text, and another file may be a key."""
    for file in map(Path, words):
        with contextlib.suppress(OSError):
            if file.suffix.lower() in (".ps1", ".yml", ".yaml", ".py", ".sh") and file.is_file():
                is_script = file.suffix.lower() == ".ps1"
                text = read_script(file) if is_script else read_text_file(file, FILE_BYTES_MAX)
                return str(file.absolute()), text
    return "", ""


def outside_commands(subject: Subject) -> dict[str, int]:
    """Return the well-known commands that reach outside the lab, each with its first line."""
    code = COMMENTS.sub(lambda comment: "\n" * comment[0].count("\n"), "\n".join(subject.lines))
    commands: dict[str, int] = {}
    for number, line in enumerate(code.split("\n"), start=1):
        for match in OUTSIDE_COMMANDS.finditer(line):
            commands.setdefault(match[0], number)
    return commands

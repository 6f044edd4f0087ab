"""A script, run without a cluster, and all that came of it."""

from collections.abc import Coroutine
from dataclasses import dataclass, field
from typing import Any

from cli.powershell.catalogue import CORE
from cli.powershell.evaluator import Evaluator, Exit
from cli.powershell.formatting import laid_out
from cli.powershell.parsing import parse
from cli.powershell.values import Record, text
from cli.session import Session
from tests.cli.calling import Said, call
from tests.cli.fake_api import FakeApi

TURNS_MAX = 1000


@dataclass
class Ran:
    """The outside of a script: what it put out, said, complained of, and wrote into files."""

    output: list[Any] = field(default_factory=list)
    told: list[str] = field(default_factory=list)
    errors: list[Record] = field(default_factory=list)
    files: dict[str, str] = field(default_factory=dict)
    slept: float = 0.0
    turns: int = 0
    code: int | None = None

    @property
    def session(self) -> Session:
        raise AssertionError("the core cmdlets ask for no cluster")

    @property
    def shown(self) -> str:
        return laid_out(self.output)

    @property
    def complaints(self) -> list[str]:
        return [text(error) for error in self.errors]

    async def take(self, value: Any) -> None:
        self.output.append(value)

    def complain(self, error: Record) -> None:
        self.errors.append(error)

    def tell(self, line: str) -> None:
        self.told.append(line)

    def write(self, file: str, text: str, append: bool) -> None:
        if file.startswith("/no"):
            raise FileNotFoundError(2, "No such file or directory")
        self.files[file] = (self.files.get(file, "") if append else "") + text

    async def pause(self, seconds: float) -> None:
        self.slept += seconds
        self.turns += 1
        assert self.turns <= TURNS_MAX, "a loop does not end"


def finished(work: Coroutine[Any, Any, None]) -> None:
    """Drive what never waits for the world, without a loop."""
    try:
        work.send(None)
    except StopIteration:
        return
    raise AssertionError("a script without a cluster waits for nothing")


def run(*scripts: str, ran: Ran | None = None) -> Ran:
    """One session that is given these scripts, one after the other."""
    ran = ran or Ran()
    shell = Evaluator(CORE, ran)
    for script in scripts:
        try:
            finished(shell.run(parse(script), ran.take, lambda: None))
        except Exit as ended:
            ran.code = ended.code
    return ran


def ps(api: FakeApi, command: str, *words: str) -> Said:
    """`hvlab shell -Command` against a fake API."""
    return call(api.url, "shell", "-Command", command, *words)


def asked(api: FakeApi) -> list[tuple[str, Any]]:
    """All that was to change something, in its order."""
    return [(question, body) for question, body in api.asked if not question.startswith("GET")]

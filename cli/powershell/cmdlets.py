"""What a cmdlet is, and what it sees when it runs."""

from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import Any, Protocol

from cli.errors import CliError
from cli.powershell.binding import Parameter
from cli.powershell.tree import Block
from cli.powershell.values import Failure, Names, Record
from cli.session import Session

Sink = Callable[[Any], Awaitable[None]]
"""Takes what comes out of a stage, one value after the other."""


class Outside(Protocol):
    """All that a script can do to the world."""

    @property
    def session(self) -> Session:
        """The way to the cluster; only cmdlets that are about one ask for it."""

    def complain(self, error: Record) -> None:
        """An error that nobody has caught."""

    def tell(self, line: str) -> None:
        """A line for the person, whatever becomes of the output."""

    def write(self, file: str, text: str, append: bool) -> None:
        """Into a file; OSError where that is impossible."""

    async def pause(self, seconds: float) -> None:
        """Let time pass; 0 only gives Ctrl-C a chance."""


class Runner(Protocol):
    """Runs the code that a cmdlet was given."""

    here: str
    """The node that a session is with; empty without one."""

    @property
    def outside(self) -> Outside: ...

    async def block(self, block: Block, out: Sink, item: Any) -> None:
        """With `item` as `$_`."""

    async def worth(self, block: Block, item: Any) -> Any:
        """What a block puts out for `item`, as one value."""


@dataclass(frozen=True, slots=True)
class Call:
    """One run: what was given, where output goes, who runs blocks, and which cluster it is about
    (empty: that of the session).
    """

    given: Names
    out: Sink
    runner: Runner
    fail: Callable[[Failure | CliError], None]
    """Tells of an error that keeps nobody from going on with the next."""

    cluster: str = ""

    @property
    def session(self) -> Session:
        """The way to the cluster."""
        session = self.runner.outside.session
        return session.for_cluster(self.cluster) if self.cluster else session

    def get(self, parameter: str, default: Any = None) -> Any:
        return self.given.get(parameter, default)

    async def agreed(self, what: str, remedy: str = "-Force") -> bool:
        """Whether to do what cannot be taken back. A person is asked, and a script must have said
        so; -WhatIf only tells of it.
        """
        if self.get("WhatIf"):
            self.runner.outside.tell(f"What if: {what}.")
            return False
        if self.get("Force") or self.get("Confirm") is False:
            return True
        if not self.session.stderr.is_terminal:
            raise Failure(f"{what}: say {remedy} if that is meant")
        self.runner.outside.tell(f"Confirm\nAre you sure? {what}.")
        answer = await self.session.read_line(
            '[Y] Yes  [N] No (default is "Y"): ', lambda typed: []
        )
        return answer is not None and answer.strip().lower() in ("", "y", "yes")

    async def each(self, names: Iterable[str], does: Callable[[str], Awaitable[None]]) -> None:
        """Do it for all of them, whatever becomes of one."""
        for name in names:
            try:
                await does(name)
            except (Failure, CliError) as exc:
                self.fail(exc)


ASKING = tuple(Parameter(name, "switch") for name in ("Force", "WhatIf", "Confirm"))
"""Of every cmdlet that asks before it does something."""

Run = Callable[[Call, list[Any]], Awaitable[None]]


@dataclass(frozen=True, slots=True)
class Cmdlet:
    """`run` gets each object of the pipeline in a list of its own, or all in one if it `gathers`;
    without a pipeline an empty one. What is `missing` says why nothing here does that.
    """

    name: str
    summary: str
    run: Run
    parameters: tuple[Parameter, ...] = ()
    aliases: tuple[str, ...] = ()
    gathers: bool = False
    examples: tuple[str, ...] = ()
    missing: str = ""

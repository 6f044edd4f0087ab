"""Commands of a pipeline: who each is, what it was given, and what comes to it."""

from abc import abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from cli.errors import CliError
from cli.powershell import tree
from cli.powershell.binding import COMMON, INPUT, Given, Parameter, bind
from cli.powershell.choosing import chosen
from cli.powershell.cmdlets import Call, Cmdlet, Outside, Sink
from cli.powershell.operators import converted
from cli.powershell.values import Failure, Names, Record, items, text
from cli.powershell.worth import Worth
from protocol.suggestions import closest_match


@dataclass(frozen=True, slots=True)
class Called:
    """A command with the values of its arguments."""

    name: str
    does: Cmdlet | tree.Block
    given: Names
    node: tree.Command


class Calling(Worth):
    """Knows cmdlets and functions, and lets objects flow from one to the next."""

    def __init__(self, cmdlets: Iterable[Cmdlet], outside: Outside) -> None:
        super().__init__()
        self.outside = outside
        self.cmdlets = Names([(one.name, one) for one in cmdlets])
        self.aliases = Names([(name, one) for one in self.cmdlets.values() for name in one.aliases])
        self.functions = Names()

    @abstractmethod
    def mistake(self, failure: Failure, action: str) -> None:
        """An error that does not end what it happened in, unless `action` says so."""

    def action(self, given: Mapping[str, Any]) -> str:
        """What to do about errors: as the call says, or else the preference."""
        return text(given.get("ErrorAction") or self.read("ErrorActionPreference") or "Continue")

    @abstractmethod
    async def call(self, body: tree.Block, given: Mapping[str, Any], out: Sink) -> None:
        """Run a function in a scope of its own."""

    @abstractmethod
    async def block(self, block: tree.Block, out: Sink, item: Any) -> None:
        """Run a block in the present scope, with `item` as `$_`."""

    @abstractmethod
    async def worth(self, block: tree.Block, item: Any) -> Any:
        """What a block puts out for `item`, as one value."""

    async def flow(self, stages: tuple[tree.Command | tree.Expression, ...], out: Sink) -> None:
        """Each stage gives its objects to the next, the last to `out`."""
        first = stages[0]
        called = [await self.opened(one) for one in stages if isinstance(one, tree.Command)]
        running: list[Stage] = []
        for one in reversed(called):
            running.insert(0, Stage(self, one, running[0].take if running else out))
        if isinstance(first, tree.Command):
            await running[0].alone()
        else:
            for item in items(await self.of(first)):
                await (running[0].take if running else out)(item)
        for stage in running:
            await stage.end()

    async def opened(self, node: tree.Command) -> Called:
        """Find the command and bind its arguments; Failure if either cannot be."""
        name, does = await self.found(node)
        if isinstance(does, Cmdlet) and does.missing:
            raise Failure(does.missing, place=node.place, command=name)
        given = [
            Given(
                one.parameter,
                None if one.value is None else await self.of(one.value),
                one.value is None,
                one.place,
            )
            for one in node.arguments
        ]
        try:
            if isinstance(does, Cmdlet):
                return Called(name, does, bind((*does.parameters, INPUT, *COMMON), given), node)
            return Called(name, does, await self.arguments(does, given), node)
        except Failure as failure:
            failure.command, failure.place = name, failure.place or node.place
            raise

    async def found(self, node: tree.Command) -> tuple[str, Cmdlet | tree.Block]:
        name = node.name if isinstance(node.name, str) else await self.of(node.name)
        if isinstance(name, tree.Block):
            return "&", name
        name = text(name)
        if name in self.functions:
            return name, self.functions[name]
        cmdlet = self.cmdlets.get(name) or self.aliases.get(name)
        if cmdlet is not None:
            return cmdlet.name, cmdlet
        near = closest_match(name, (*self.cmdlets, *self.functions))
        hint = f"did you mean {near}?" if near else "Get-Command lists what there is"
        raise Failure(f"there is no command {name!r}: {hint}", place=node.place, command=name)

    async def arguments(self, body: tree.Block, given: Sequence[Given]) -> Names:
        """The variables that a function begins with; without parameters all is in `$args`."""
        if not body.parameters:
            return Names({"args": [one.value for one in given]})
        parameters = [
            Parameter(one.name, "switch" if one.kind == "switch" else "any", position)
            for position, one in enumerate(body.parameters, 1)
        ]
        bound = bind((*parameters, *COMMON), given)
        for one in body.parameters:
            if one.name in bound:
                bound[one.name] = converted(one.kind or "object", bound[one.name])
            elif one.default is not None:
                bound[one.name] = await self.of(one.default)
            else:
                bound[one.name] = False if one.kind == "switch" else None
        return bound


class Stage:
    """Takes objects, and lets its command make others of them for the next stage."""

    def __init__(self, shell: Calling, called: Called, out: Sink) -> None:
        self.shell, self.called, self.out = shell, called, out
        self.gathers = not isinstance(called.does, Cmdlet) or called.does.gathers
        self.waiting: list[Any] = []

    async def alone(self) -> None:
        """Run without a pipeline before it, or with what was named instead of one."""
        named = self.called.given.get(INPUT.name)
        if isinstance(self.called.does, Cmdlet) and named is not None:
            for item in named:
                await self.take(item)
        elif not self.gathers:
            await self.run([])

    async def take(self, item: Any) -> None:
        if self.gathers:
            self.waiting.append(item)
        else:
            await self.run([item])

    async def end(self) -> None:
        if self.gathers:
            await self.run(self.waiting)

    async def run(self, received: list[Any]) -> None:
        called, shell = self.called, self.shell
        try:
            if isinstance(called.does, tree.Block):
                return await shell.call(called.does, {**called.given, "input": received}, self.out)
            cluster = await chosen(shell.outside, called.given, received)
            out = self.of(cluster) if cluster else self.out
            await called.does.run(Call(called.given, out, shell, self.fail, cluster), received)
        except (Failure, CliError) as exc:
            self.fail(exc)

    def of(self, cluster: str) -> Sink:
        """The output, with each object as one of that cluster."""

        async def take(item: Any) -> None:
            if isinstance(item, Record):
                item.cluster = item.cluster or cluster
            await self.out(item)

        return take

    def fail(self, error: Failure | CliError) -> None:
        failure = error if isinstance(error, Failure) else Failure(str(error), cause=error)
        if failure.fatal:
            raise failure
        failure.command = failure.command or self.called.name
        failure.place = failure.place or self.called.node.place
        self.shell.mistake(failure, self.shell.action(self.called.given))

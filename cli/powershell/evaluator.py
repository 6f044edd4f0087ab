"""Runs the tree of a script. What it does to the world goes through cmdlets and `Outside`."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any

from cli.powershell import tree
from cli.powershell.binding import Given
from cli.powershell.calling import Calling
from cli.powershell.cmdlets import Cmdlet, Outside, Sink
from cli.powershell.formatting import error_text, laid_out
from cli.powershell.operators import binary
from cli.powershell.values import Failure, Names, Record, is_true, items, single, text
from cli.powershell.worth import told_at


class Leaving(Exception):
    """A `return`, `break` or `continue` on its way out."""

    def __init__(self, how: str) -> None:
        super().__init__(how)
        self.how = how


class Exit(Exception):
    """The script ends with this code."""

    def __init__(self, code: int) -> None:
        super().__init__(code)
        self.code = code


class Evaluator(Calling):
    """One session: its variables, functions and errors outlive each script that it runs."""

    def __init__(self, cmdlets: Iterable[Cmdlet], outside: Outside) -> None:
        super().__init__(cmdlets, outside)
        self.complain: Callable[[Record], None] = outside.complain
        self.cause: Exception | None = None
        self.mistakes = self.trying = 0

    async def run(
        self,
        script: tree.Block,
        out: Sink,
        flush: Callable[[], None],
        given: Sequence[Given] = (),
    ) -> None:
        """A whole script, with a `flush` behind each of its statements; Exit if it says so.

        `given` is for its parameters. Errors are told outside, and `well` knows whether the last
        statement had any.
        """
        try:
            if script.parameters or given:
                self.scopes[0].update(await self.arguments(script, given))
            for one in script.statements:
                await self.statements(tree.Block((one,)), out)
                flush()
        except Leaving:
            pass  # in the field, too, a `break` outside of a loop ends the script
        except Failure as failure:
            self.mistake(failure, "Continue")
            self.well = False
        except RecursionError:
            self.mistake(Failure("this calls itself too deeply"), "Continue")
            self.well = False

    # ---- errors

    def mistake(self, failure: Failure, action: str) -> None:
        """An error that does not end what it happened in, unless it shall."""
        if action == "Stop":
            failure.fatal = True
            raise failure
        self.mistakes += 1
        self.cause = failure.cause
        record = failure.record()
        if action != "Ignore":
            self.errors.insert(0, record)
        if action == "Continue":
            self.complain(record)

    # ---- statements

    async def statements(self, block: tree.Block, out: Sink) -> None:
        for one in block.statements:
            before = self.mistakes
            await self.survived(self.statement(one, out))
            self.well = self.mistakes == before

    async def survived(self, work: Awaitable[None]) -> None:
        """What fails ends here, unless it is fatal or a `catch` waits for it."""
        try:
            await work
        except Failure as failure:
            if failure.fatal or self.trying:
                failure.fatal = True
                raise
            self.mistake(failure, self.action({}))

    async def statement(self, node: tree.Statement, out: Sink) -> None:
        match node:
            case tree.Pipeline():
                await self.pipeline(node, out)
            case tree.Assignment(target, operator, value, place):
                worth = await self.value(value)
                with told_at(place):
                    if operator != "=":
                        worth = binary(operator[:-1], await self.of(target), worth)
                    await self.assign(target, worth)
            case tree.If(branches, otherwise):
                for condition, body in branches:
                    if is_true(await self.value(condition)):
                        return await self.statements(body, out)
                if otherwise is not None:
                    await self.statements(otherwise, out)
            case tree.Switch():
                await self.switch(node, out)
            case tree.ForEach(variable, over, body):
                for item in items(await self.value(over)):
                    self.set(variable, item)
                    if not await self.turn(body, out):
                        break
            case tree.Loop():
                await self.loop(node, out)
            case tree.Try():
                await self.attempt(node, out)
            case tree.Function(name, body):
                self.functions[name] = body
            case tree.Leave():
                await self.leave(node, out)

    async def switch(self, node: tree.Switch, out: Sink) -> None:
        """`break` ends it, `continue` goes on with the next item."""
        for item in items(await self.value(node.over)):
            try:
                found = False
                for test, body in node.clauses:
                    if test is None or not await self.fits(node, test, item):
                        continue
                    found = True
                    await self.with_item(item, body, out)
                for test, body in node.clauses if not found else ():
                    if test is None:
                        await self.with_item(item, body, out)
            except Leaving as leaving:
                if leaving.how == "return":
                    raise
                if leaving.how == "break":
                    return

    async def fits(self, node: tree.Switch, test: tree.Expression, item: Any) -> bool:
        wanted = await self.of(test)
        if isinstance(wanted, tree.Block):
            return is_true(await self.worth(wanted, item))
        with told_at(node.place):
            return is_true(binary(node.how, item, wanted))

    async def loop(self, node: tree.Loop, out: Sink) -> None:
        if node.first is not None:
            await self.collected((node.first,))
        again = node.late or await self.goes_on(node)
        while again and await self.turn(node.body, out):
            if node.step is not None:
                await self.collected((node.step,))
            again = await self.goes_on(node)

    async def goes_on(self, node: tree.Loop) -> bool:
        return node.condition is None or is_true(await self.value(node.condition)) != node.until

    async def turn(self, body: tree.Block, out: Sink) -> bool:
        """One turn of a loop; whether there may be another."""
        await self.outside.pause(0)
        try:
            await self.statements(body, out)
        except Leaving as leaving:
            if leaving.how == "return":
                raise
            return leaving.how == "continue"
        return True

    async def attempt(self, node: tree.Try, out: Sink) -> None:
        self.trying += 1
        try:
            try:
                await self.statements(node.body, out)
            finally:
                self.trying -= 1
        except Failure as failure:
            if node.catch is None:
                raise
            record = failure.record()
            self.errors.insert(0, record)
            await self.with_item(record, node.catch, out)
        finally:
            if node.at_last is not None:
                await self.statements(node.at_last, out)

    async def leave(self, node: tree.Leave, out: Sink) -> None:
        values = await self.collected((node.value,)) if node.value else []
        match node.how:
            case "return":
                for value in values:
                    await out(value)
            case "throw":
                thrown = single(values)
                raise Failure(
                    text(thrown) or "ScriptHalted", fatal=True, place=node.place, thrown=thrown
                )
            case "exit":
                code = text(single(values))
                raise Exit(int(code) % 256 if code.lstrip("-").isdecimal() else 0)
        raise Leaving(node.how)

    # ---- blocks and functions

    async def with_item(self, item: Any, block: tree.Block, out: Sink) -> None:
        """Run a block in the present scope, with `$_`."""
        scope = self.scopes[-1]
        before = scope.get("_")
        scope["_"] = item
        try:
            await self.statements(block, out)
        finally:
            scope["_"] = before

    async def block(self, block: tree.Block, out: Sink, item: Any) -> None:
        try:
            await self.with_item(item, block, out)
        except Leaving as leaving:
            if leaving.how != "return":
                raise

    async def worth(self, block: tree.Block, item: Any) -> Any:
        values: list[Any] = []

        async def out(value: Any) -> None:
            values.append(value)

        await self.block(block, out, item)
        return single(values)

    async def call(self, body: tree.Block, given: Mapping[str, Any], out: Sink) -> None:
        """Run a function in a scope of its own."""
        self.scopes.append(Names(given))
        try:
            await self.statements(body, out)
        except Leaving as leaving:
            if leaving.how != "return":
                raise
        finally:
            self.scopes.pop()

    # ---- pipelines

    async def pipeline(self, node: tree.Pipeline, out: Sink) -> None:
        if not node.redirections:
            if isinstance(node.stages[0], tree.Step):
                await self.of(node.stages[0])  # counts, and puts nothing out
                return
            return await self.flow(node.stages, out)
        files = [(one, await self.of(one.file)) for one in node.redirections]
        kept: dict[str, list[Any]] = {"1": [], "2": []}
        streams = "".join("12" if one.stream == "*" else one.stream for one, _ in files)

        async def keep(value: Any) -> None:
            kept["1"].append(value)

        complain = self.complain
        if "2" in streams:
            self.complain = kept["2"].append
        try:
            await self.survived(self.flow(node.stages, keep if "1" in streams else out))
        finally:
            self.complain = complain
        for one, file in files:
            told = laid_out(kept["1"]) if one.stream in "1*" else ""
            told += "".join(error_text(error) + "\n" for error in kept["2"] if one.stream in "2*")
            if file is not None:
                self.write(text(file), told, one.append)

    def write(self, file: str, told: str, append: bool) -> None:
        try:
            self.outside.write(file, told, append)
        except OSError as exc:
            raise Failure(f"{file} cannot be written: {exc.strerror}", cause=exc) from exc

"""What expressions are worth, and how variables, members and elements change."""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Any

from cli.errors import CliError
from cli.powershell import tree
from cli.powershell.errors import Place
from cli.powershell.methods import called
from cli.powershell.operators import binary, converted, number, unary
from cli.powershell.values import Failure, Names, Record, is_true, items, single, text

FIXED: dict[str, Any] = {"true": True, "false": False, "null": None}
CHOICES = {"-and": False, "-or": True}
"""With this on the left side, the right one is not looked at."""


@contextmanager
def told_at(place: Place) -> Iterator[None]:
    """What fails within says that it happened there, unless it knows better."""
    try:
        yield
    except CliError as exc:  # the cluster does not want a property to be so
        raise Failure(str(exc), place=place, cause=exc) from exc
    except Failure as failure:
        failure.place = failure.place or place
        raise


class Worth(ABC):
    """Evaluates expressions over the variables that are in sight."""

    def __init__(self) -> None:
        self.scopes = [Names()]
        self.errors: list[Any] = []
        self.well = True
        self.here = ""

    @abstractmethod
    async def statement(
        self, node: tree.Statement, out: Callable[[Any], Awaitable[None]]
    ) -> None: ...

    async def collected(self, statements: tuple[tree.Statement, ...]) -> list[Any]:
        """All that statements put out."""
        values: list[Any] = []

        async def out(value: Any) -> None:
            values.append(value)

        for one in statements:
            await self.statement(one, out)
        return values

    async def value(self, node: tree.Statement) -> Any:
        """What a statement is worth; a mere expression stays what it is, so `@()` an empty list."""
        match node:
            case tree.Pipeline(stages=(stage,), redirections=()) if not isinstance(
                stage, tree.Command
            ):
                return await self.of(stage)
            case _:
                return single(await self.collected((node,)))

    async def of(self, node: tree.Expression) -> Any:
        """The worth of an expression; a Failure knows the place of the operator that had none."""
        match node:
            case tree.Constant(value):
                return value
            case tree.Text(parts):
                return "".join([text(await self.of(part)) for part in parts])
            case tree.Variable(name):
                return self.read(name)
            case tree.Items(parts):
                return [await self.of(part) for part in parts]
            case tree.Table(entries):
                return Names([(await self.of(key), await self.value(one)) for key, one in entries])
            case tree.Block():
                return node
            case tree.Collected((only,), always_list=False):
                return await self.value(only)
            case tree.Collected(statements, always_list):
                values = await self.collected(statements)
                return values if always_list else single(values)
            case tree.Binary(left, "-and" | "-or" as name, right):
                enough = CHOICES[name]
                if is_true(await self.of(left)) == enough:
                    return enough
                return is_true(await self.of(right))
            case tree.Step():
                return await self.step(node)
            case _:
                return await self.placed(node)

    async def placed(
        self,
        node: tree.Binary | tree.Unary | tree.Cast | tree.Member | tree.Method | tree.Element,
    ) -> Any:
        """Of what may have no worth."""
        with told_at(node.place):
            match node:
                case tree.Binary(left, name, right):
                    return binary(name, await self.of(left), await self.of(right))
                case tree.Unary(name, of):
                    return unary(name, await self.of(of))
                case tree.Cast(kind, of):
                    return converted(kind, await self.of(of))
                case tree.Member(of, name):
                    return member(await self.of(of), text(await self.of(name)))
                case tree.Method(of, name, parts):
                    owner, given = await self.of(of), [await self.of(part) for part in parts]
                    return called(owner, text(await self.of(name)), given)
                case tree.Element(of, index):
                    return element(await self.of(of), await self.of(index))

    # ---- variables

    def read(self, name: str) -> Any:
        """The value of a variable; None if there is none of that name."""
        scope, _, bare = name.lower().rpartition(":")
        if not scope and bare in FIXED:
            return FIXED[bare]
        if scope == "env":
            return self.here if bare == "computername" else None
        if bare == "?":
            return self.well
        if bare == "error":
            return self.errors
        scopes = self.scopes[:1] if scope in ("global", "script") else reversed(self.scopes)
        return next((variables[bare] for variables in scopes if bare in variables), None)

    def set(self, name: str, value: Any) -> None:
        scope, _, bare = name.lower().rpartition(":")
        if bare in FIXED or bare in ("?", "error"):
            if bare == "null":
                return
            raise Failure(f"${name} cannot be changed")
        self.scopes[0 if scope in ("global", "script") else -1][bare] = value

    async def assign(self, target: tree.Target, value: Any) -> None:
        """Make a variable, a member or an element so; of `$a, $b` each."""
        match target:
            case tree.Variable(name):
                self.set(name, value)
            case tree.Items(parts):
                values, last = items(value), len(parts) - 1
                each = [*values[:last], *[None] * (last - len(values)), single(values[last:])]
                for part, one in zip(parts, each, strict=True):
                    await self.assign(part, one)  # type: ignore[arg-type]  # as parsed
            case tree.Member(of, name):
                await set_member(await self.of(of), text(await self.of(name)), value)
            case tree.Element(of, index):
                set_element(await self.of(of), await self.of(index), value)

    async def step(self, node: tree.Step) -> Any:
        before = number(await self.of(node.target))
        if before is None:
            raise Failure("only numbers are counted up and down")
        await self.assign(node.target, before + node.by)
        return before if node.gives == "before" else before + node.by


def member(owner: Any, name: str) -> Any:
    """A property; of a list the property of each of its items. What there is not is nothing."""
    match owner:
        case Record(fields=fields) if name in fields:
            return fields[name]
        case Names() if name in owner:
            return owner[name]
        case Names() if name.lower() in ("keys", "values"):
            return list(owner) if name.lower() == "keys" else list(owner.values())
        case list() | Names() if name.lower() in ("count", "length"):
            return len(owner)
        case str() if name.lower() == "length":
            return len(owner)
        case list():
            return single([one for part in owner for one in items(member(part, name))])
        case None:
            return 0 if name.lower() == "count" else None
        case _:
            return 1 if name.lower() in ("count", "length") else None


async def set_member(owner: Any, name: str, value: Any) -> None:
    """Change a property; Failure if there is none of that name to change."""
    match owner:
        case Names():
            owner[name] = value
        case Record(write=None) if name in owner.fields:
            owner.fields[name] = value
        case Record(write=write) if write is not None:
            await write(name, value)
            owner.fields[name] = value
        case list() if len(owner) == 1:
            await set_member(owner[0], name, value)
        case list():
            raise Failure(f"{len(owner)} objects are no object: use %{{ $_.{name} = ... }}")
        case None:
            raise Failure(f"there is nothing whose {name} could be set")
        case _:
            raise Failure(f"there is no {name} here that can be set")


def element(owner: Any, index: Any) -> Any:
    """One item, or a list of them for a list of indices; behind the end is nothing."""
    if isinstance(index, list):
        return [element(owner, one) for one in index]
    if isinstance(owner, Names):
        return owner.get(index)
    at = converted("int", index)
    values = owner if isinstance(owner, list | str) else items(owner)
    if not isinstance(owner, list | str) and owner is None:
        raise Failure("nothing has no items")
    return values[at] if -len(values) <= at < len(values) else None


def set_element(owner: Any, index: Any, value: Any) -> None:
    if isinstance(owner, Names):
        owner[index] = value
        return
    at = converted("int", index)
    if not isinstance(owner, list) or not -len(owner) <= at < len(owner):
        raise Failure(f"there is no item {at} that could be set")
    owner[at] = value

"""The options and the output that the list commands share."""

import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Annotated, Generic, TypeVar

import rich.console
import typer

from cli.errors import EXIT_OK
from cli.session import Renderables, Session

Pattern = Annotated[
    str | None,
    typer.Argument(
        metavar="[PATTERN]", help="Only these names. * stands for any text and ? for one character."
    ),
]
OnNode = Annotated[
    str | None, typer.Option("--node", metavar="NODE", help="Only those that this node owns.")
]
InState = Annotated[
    str | None,
    typer.Option(
        "--state", metavar="STATE", help="Only those in this state, as the list shows it."
    ),
]
Limit = Annotated[
    int | None, typer.Option("--limit", metavar="N", min=1, help="At most this many. Default: all.")
]
After = Annotated[
    str | None,
    typer.Option("--after", metavar="NAME", help="Continue a list that ended with this name."),
]

_Row = TypeVar("_Row", bound=Mapping[str, object])


@dataclass(frozen=True, slots=True)
class Listing(Generic[_Row]):
    """A list of the API. `key` gives the value by which it is paged."""

    path: str
    noun: str
    render: Callable[[Sequence[_Row]], rich.console.RenderableType]
    key: Callable[[_Row], str] = itemgetter("name")

    async def show(
        self, session: Session, *, limit: int | None, core: bool = False, **filters: str | None
    ) -> int:
        """Print the rows that match `filters`, and how to continue if `limit` cut them short."""
        rows: list[_Row] = await session.api.get(
            self.path,
            all="true" if core else None,
            limit=None if limit is None else limit + 1,  # the extra one shows that there are more
            **filters,
        )
        keys, more = list(dict.fromkeys(map(self.key, rows))), []
        if limit is not None and len(keys) > limit:
            rows = [row for row in rows if self.key(row) != keys[-1]]
            more = [f"There are more: continue with --after {shlex.quote(keys[-2])}"]

        def render() -> Renderables:
            if rows:
                return [self.render(rows), *more]
            is_filtered = any(value is not None for value in filters.values())
            return [f"No {self.noun} match." if is_filtered else f"There are no {self.noun}."]

        session.show(rows, render)
        return EXIT_OK

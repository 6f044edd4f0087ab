"""The layout of a command's help."""

import copy
import inspect
from typing import Any

import typer
from typer.core import TyperCommand, TyperOption

from protocol.units import plural

STORED_PANEL = "Settings that are descriptive or not emulated"
"""The section for options without an effect. Only `--help-all` shows it."""

EXAMPLES_HEADING = "Examples:"


def examples_of(command: Any) -> list[str]:
    """Return the command lines that `cli.session.examples` put into a command's epilog."""
    heading, *lines = (command.epilog or "").split("\n\n")
    return lines if heading == EXAMPLES_HEADING else []


def _is_only_stored(parameter: Any) -> bool:
    return getattr(parameter, "rich_help_panel", None) == STORED_PANEL


class CommandWithHelp(TyperCommand):
    """A command whose help fits any width, and has examples that can be pasted."""

    def __init__(self, name: str | None, **attributes: Any) -> None:
        super().__init__(name, **attributes)
        if count := sum(map(_is_only_stored, self.params)):
            option = TyperOption(
                param_decls=["--help-all"],
                is_flag=True,
                is_eager=True,
                expose_value=False,
                callback=self._show_all,
                help=f"Also show the {plural(count, 'option')} for settings that are descriptive "
                "or not emulated.",
            )
            self.params.append(option)

    def format_help(self, ctx: Any, formatter: Any) -> None:
        self._print_help(ctx, formatter, [p for p in self.params if not _is_only_stored(p)])

    def _show_all(self, ctx: Any, _option: Any, is_wanted: bool) -> None:
        if is_wanted:
            self._print_help(ctx, ctx.make_formatter(), sorted(self.params, key=_is_only_stored))
            raise typer.Exit

    def _print_help(self, ctx: Any, formatter: Any, parameters: list[Any]) -> None:
        examples = examples_of(self)
        shown = copy.copy(self)
        shown.params = parameters
        shown.help = _join_lines(self.help or "")
        shown.epilog = None if examples else self.epilog
        TyperCommand.format_help(shown, ctx, formatter)
        if examples:  # Typer would break a long one into two lines, which are two commands
            typer.echo("\n".join(["", f" {EXAMPLES_HEADING}", *(f"   {e}" for e in examples)]))


def _join_lines(text: str) -> str:
    """Make each paragraph one line. Typer would keep the docstring's line breaks beside its own."""
    return "\n\n".join(" ".join(part.split()) for part in inspect.cleandoc(text).split("\n\n"))

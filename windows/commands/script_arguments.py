"""The hint for a script's own arguments that were typed without `--`."""

import itertools
import re
import shlex
from typing import Any

import typer

from cli.errors import UsageError
from cli.help import CommandWithHelp


class CommandWithScriptArguments(CommandWithHelp):
    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        words = list(args)
        try:
            return super().parse_args(ctx, args)
        except typer.TyperException as error:
            option = getattr(error, "option_name", "")
            own = list(itertools.takewhile(lambda word: word != "--", words))
            at = next((at for at, word in enumerate(own) if _is_spelling(word, option)), None)
            is_typo = option.startswith("--") and getattr(error, "possibilities", None)
            if at is None or at == 0 or is_typo:
                raise
            command = shlex.join([*words[:at], "--", *words[at:]])
            raise UsageError(
                f"No such option: {words[at]!r}. If it is the script's, put -- before the script's "
                f"arguments ({ctx.command_path} {command})"
            ) from None


def _is_spelling(word: str, option: str) -> bool:
    """The parser reads -Node as the four options -N, -o, -d and -e, and reports only one."""
    if option.startswith("--"):
        return word.partition("=")[0] == option
    return bool(option and re.match(r"-[^-]", word) and option[1:] in word)

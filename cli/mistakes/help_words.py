"""The other ways to ask for help: `hvlab help vm`, `hvlab vm /?` and `hvlab vm -Help`."""

import re
from collections.abc import Sequence

from cli.mistakes.calls import DASHES, Command, find_call, parse_error

_HELP_OPTION = re.compile(rf"([{DASHES}]{{1,2}}|/)(help|h|\?)", re.IGNORECASE)


def is_help_word(word: str) -> bool:
    return word.lower() in ("help", "?") or bool(_HELP_OPTION.fullmatch(word))


def move_leading_help(args: Sequence[str]) -> Sequence[str]:
    """Turn `help vm` into `vm --help`. It needs no definitions, so `hvlab help` loads none."""
    if args and is_help_word(args[0]) and "--json" not in args:
        return [*(word for word in args if not is_help_word(word)), "--help"]
    return args


def respell_help(root: Command, args: Sequence[str]) -> Sequence[str]:
    """Return `args`, with `--help` if they ask for help in another way.

    A word that the command can take keeps its meaning: a VM may be called help, and a script may
    take `/?`.
    """
    if not any(map(is_help_word, args)) or {"--json", "--help", "--help-all", "-h"} & set(args):
        return args
    call = find_call(root, args)
    if not any(map(is_help_word, call.own_words)):
        return args
    if call.is_group:
        return [*call.path, *(word for word in call.own_words if not is_help_word(word)), "--help"]
    if _HELP_OPTION.fullmatch(call.words[0]) or parse_error(call):
        return [*call.path, "--help"]
    return args

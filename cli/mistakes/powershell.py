"""Corrects cmdlets, scripts and the options of pwsh that were typed after `hvlab`."""

import itertools
import re
from collections.abc import Sequence

from cli.mistakes.calls import DASHES, letters

VERBS = (
    "add|backup|block|checkpoint|clear|compare|complete|connect|convert|copy|debug|disable|"
    "disconnect|dismount|edit|enable|enter|exit|export|format|get|grant|import|initialize|install|"
    "invoke|measure|merge|mount|move|new|optimize|out|register|remove|rename|repair|reset|resize|"
    "resolve|restart|restore|resume|revoke|save|select|send|set|show|start|stop|suspend|sync|test|"
    "unblock|uninstall|unregister|update|wait|write"
)
_CMDLET = re.compile(rf"\(?((?i:{VERBS})|[A-Z][a-z]+([A-Z][a-z]+)?)[{DASHES}][A-Za-z]")
"""Verb-Noun. In lower case the verb must be a known one, or any typo with a hyphen would match."""

NEEDLESS_OPTIONS = {"noprofile": 0, "nologo": 0, "noninteractive": 0, "executionpolicy": 1}
"""Options of pwsh that `hvlab shell` does without, and the number of values of each."""


def for_unknown_command(words: Sequence[str]) -> list[list[str]]:
    """Return the arguments that run `words`, if they are a cmdlet or a script."""
    if words[0].lower().endswith(".ps1"):
        script = _script_words(words)
        return [["rehearse", *script], ["shell", "-File", *script]]
    if _CMDLET.match(words[0]):
        return [["shell", "-Command", *_code_words(words)]]
    return []


def for_shell(words: Sequence[str]) -> list[list[str]]:
    """Read the words after `shell` as pwsh would: -Command and -File take all that follow."""
    own: list[str] = []
    rest = list(words)
    while rest:
        word = rest.pop(0)
        name = letters(word) if word.startswith((*DASHES, "/")) else ""
        if name in NEEDLESS_OPTIONS:
            del rest[: NEEDLESS_OPTIONS[name]]
        elif name in ("c", "command") and rest:
            return [["shell", *own, "-Command", *_code_words(rest)]]
        elif name in ("f", "file") and rest:
            return [["shell", *own, "-File", *_script_words(rest)]]
        elif not own and (calls := for_unknown_command([word, *rest])):
            return calls[-1:]
        else:
            own.append(word)
    return [["shell", *own]]


def _code_words(words: Sequence[str]) -> list[str]:
    """Join the code into one word. An option with two hyphens, and what follows, is hvlab's."""
    if len(words) > 1 and words[-1] == "--help":
        return [f"Get-Help {words[0]}"]
    first, *others = words
    arguments = list(itertools.takewhile(lambda word: not word.startswith("--"), others))
    return [" ".join([first, *map(_quote, arguments)]), *others[len(arguments) :]]


def _script_words(words: Sequence[str]) -> list[str]:
    """Put `--` before the script's arguments, unless it is there or they are hvlab's options."""
    script, *arguments = words
    if not arguments or "--" in arguments or arguments[0].startswith("--"):
        return list(words)
    return [script, "--", *arguments]


def _quote(word: str) -> str:
    """Restore the quotes that the user's shell has removed."""
    if not re.search(r"\s", word):
        return word
    return '"' + re.sub(r'([`"$])', r"`\1", word) + '"'

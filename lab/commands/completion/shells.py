"""The completion scripts. Each passes the line up to the cursor to `hvlab complete-line`.

The reply has one candidate on each line. An empty first line asks the shell for file names too.
"""

import re
from collections.abc import Iterator
from enum import StrEnum

from lab.commands.completion.resolver import Completions, Line


class Shell(StrEnum):
    BASH = "bash"
    ZSH = "zsh"
    FISH = "fish"


BASH = r"""_hvlab() {
    local line
    COMPREPLY=()
    while IFS= read -r line; do
        if [[ -n $line ]]; then COMPREPLY+=("$line"); else compopt -o default 2>/dev/null; fi
    done < <("${1/#\~/$HOME}" complete-line bash -- "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
}
complete -F _hvlab hvlab
"""

ZSH = r"""#compdef hvlab
_hvlab() {
    local line typed="${words[1,CURRENT-1]} $QIPREFIX$PREFIX" files=0 result=1
    local -a found
    ${~${(Q)words[1]}} complete-line zsh -- "$typed" 2>/dev/null | while IFS= read -r line; do
        if [[ -n $line ]]; then found+=("$line"); else files=1; fi
    done
    [[ $PREFIX == -*=* ]] && compset -P 1 '*='
    _describe hvlab found -M 'm:{a-zA-Z}={A-Za-z}' && result=0
    (( files )) && _files && result=0
    return result
}
if [[ $funcstack[1] == _hvlab ]]; then _hvlab "$@"; else compdef _hvlab hvlab; fi
"""

FISH = r"""function __hvlab_complete
    set -l program (commandline -opc)[1]
    for line in ($program complete-line fish -- (commandline -cp | string collect) 2>/dev/null)
        if test -n "$line"
            printf '%s\n' $line
        else
            __fish_complete_path (commandline -ct)
        end
    end
end
complete --command hvlab --no-files --arguments '(__hvlab_complete)'
"""

SCRIPTS = {Shell.BASH: BASH, Shell.ZSH: ZSH, Shell.FISH: FISH}


def reply(shell: Shell, line: Line, completions: Completions) -> Iterator[str]:
    """Yield the lines that the script for `shell` reads."""
    if completions.files:
        yield ""
    for value, about in completions.values.items():
        if not value.isprintable():
            continue
        if shell is Shell.BASH:
            yield _quote_for_bash(value, line.open_quote)
        elif shell is Shell.ZSH:
            yield re.sub(r"[\\:]", r"\\\g<0>", value) + (f":{about}" if about else "")
        else:
            yield f"{completions.option_prefix}{value}\t{about}"


def _quote_for_bash(value: str, open_quote: str) -> str:
    """Quote `value` for where the cursor is. Bash inserts a completion as it is."""
    if open_quote == "'":
        return value.replace("'", r"'\''")
    return re.sub(r'["$`\\]' if open_quote else r"[^\w@%+,./-]", r"\\\g<0>", value)

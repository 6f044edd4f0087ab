"""What a person types, spelled so that the grammar takes it.

PowerShell reads `-Node server1,server2` as a list of texts. The grammar of tree-sitter-powershell
has no bare words in lists, takes `1..3` and `1KB` for commands, and wants a `;` behind `param()`.
So these are written out here, comments left out, and places still told as they were typed.
"""

import re
from bisect import bisect_right
from dataclasses import dataclass

from cli.powershell.errors import Place, ScriptError, Unfinished

QUOTES = str.maketrans({**dict.fromkeys("“”„", '"'), **dict.fromkeys("‘’‚‛", "'")})
DASHES = str.maketrans(dict.fromkeys("–—―", "-"))
"""Text processors make these of the plain signs, and PowerShell takes them for those."""

UNITS = {"kb": 1 << 10, "mb": 1 << 20, "gb": 1 << 30, "tb": 1 << 40, "pb": 1 << 50}
CLOSES = {"(": ")", "{": "}", "[": "]"}

TOKEN = re.compile(
    r"""
      (?P<blank>   (?: [^\S\n] | `\r?\n )+ )
    | (?P<comment> <\#.*?\#> | (?<![^\s;(){}|]) \#[^\n]* )
    | (?P<raw>     @'[^\S\n]*\n.*?\n'@ | '(?:[^']|'')*' )
    | (?P<text>    @"[^\S\n]*\n | " )
    | (?P<arrow>   (?:(?<!\S)[\d*])? >>? (?!&) )
    | (?P<open>    [@$]?[({] | \[ )
    | (?P<close>   [)}\]] )
    | (?P<range>   \.\.(?=[$(\d]) )
    | (?P<size>    (?<![\w.$]) \d+(?:\.\d+)?[kmgtp]b (?= [-+*/%\s,;|)}\]] | $ ) )
    | (?P<number>  (?<![\w.$]) -?\d+(?:\.\d+)? (?= \.\. | [-+*/%\s,;|)}\]] | $ ) )
    | (?P<name>    \$\{[^}\n]*\} | [$@](?:[\w:]+|[?^$]) )
    | (?P<option>  (?<!\S)[-–—―][^\W\d]\w*:? )
    | (?P<end>     [,;|&\n] )
    """,
    re.VERBOSE | re.DOTALL | re.IGNORECASE,
)
WORD = re.compile(
    r"""(?![-+!]+\$) (?: [^\s,;|&(){}'"<>$`@] | \$\w+ | `. | (?<=.)@ )+""", re.VERBOSE
)
COMMA = re.compile(r"[^\S\n]*,")
KEY = re.compile(r"\w+[^\S\n]*=")
IN_TEXT = re.compile(
    r"""(?P<plain> [^"`$\n]+ | `. | "" | \$(?!\() | \n ) | (?P<code> \$\( )""",
    re.VERBOSE | re.DOTALL,
)


def place_in(text: str, at: int) -> Place:
    return Place(text.count("\n", 0, at) + 1, at - text.rfind("\n", 0, at))


@dataclass(frozen=True, slots=True)
class Source:
    """`text` is for the grammar; `shifts` are places in it, each with where that was `typed`."""

    typed: str
    text: str
    shifts: tuple[tuple[int, int], ...]

    def place(self, at: int) -> Place:
        """Where the sign at this index of `text` was typed."""
        spelled, typed = self.shifts[bisect_right(self.shifts, (at, len(self.typed))) - 1]
        return place_in(self.typed, min(typed + at - spelled, len(self.typed)))


def spell(typed: str) -> Source:
    """The source of a script; ScriptError or Unfinished where brackets or quotes do not match."""
    speller = Speller(typed)
    speller.code()
    return Source(typed, "".join(speller.pieces), tuple(speller.shifts))


class Speller:
    """Goes through a script once; what it has passed is in `pieces`."""

    def __init__(self, typed: str) -> None:
        self.typed = typed.translate(QUOTES)
        self.at = self.length = 0
        self.pieces: list[str] = []
        self.shifts = [(0, 0)]

    def put(self, typed: str, instead: str | None = None) -> None:
        """Go past what was typed, and write it or something else."""
        piece = typed if instead is None else instead
        self.at += len(typed)
        self.length += len(piece)
        self.pieces.append(piece)
        if len(piece) != len(typed):
            self.shifts.append((self.length, self.at))

    def code(self, opening: str = "") -> None:
        """As far as the bracket that closes this code, and past it."""
        opened = self.at - 1
        may_begin, in_list, parameters = True, False, False  # a word; behind `,`; behind `param`
        while self.at < len(self.typed):
            found = TOKEN.match(self.typed, self.at)
            kind, token = (str(found.lastgroup), found[0]) if found else ("", "")
            if kind == "close":
                return self.close(opening, token)
            if kind == "open":
                self.put(token)
                attribute = (opening, token) == ("[", "(")  # [Parameter(Position=0)]
                self.code("[(" if attribute else token)
                if parameters and token == "(":
                    self.put("", ";")
            elif kind == "text":
                self.text(token)
            elif kind:
                self.put(token, respelled(kind, token))
            elif may_begin and opening != "[":
                token = self.word(opening, in_list)
            else:
                self.sign()
            parameters = token.lower() == "param" or (parameters and kind == "blank")
            in_list = token == "," or (in_list and token.isspace())
            may_begin = kind in ("blank", "end", "open", "option", "comment")
        if opening:
            raise Unfinished(f"the {opening[-1]} is never closed", place_in(self.typed, opened))

    def close(self, opening: str, bracket: str) -> None:
        if bracket != CLOSES.get(opening[-1:]):
            raise ScriptError(f"this {bracket} closes nothing", place_in(self.typed, self.at))
        self.put(bracket)

    def sign(self) -> None:
        """One sign of an operator or of a member's name."""
        sign = self.typed[self.at]
        if sign == "'":
            raise Unfinished("the ' is never closed", place_in(self.typed, self.at))
        self.put(sign, sign.translate(DASHES))

    def word(self, opening: str, in_list: bool) -> str:
        """A bare word, in quotes where the grammar wants some."""
        key = KEY.match(self.typed, self.at) if opening in ("@{", "[(") else None
        found = key or WORD.match(self.typed, self.at)
        if found is None:
            self.sign()
            return ""
        word = found[0].translate(DASHES)
        if word.lower() == "default" and self.typed[: self.at].rstrip().endswith("}"):
            self.put("", ";")  # the last clause of a switch
        listed = in_list or COMMA.match(self.typed, found.end())
        quoted = key is None and (listed or "$" in word)
        self.put(found[0], f'"{word}"' if quoted else word)
        return word

    def text(self, opening: str) -> None:
        """A text in double quotes, with the code that it may hold."""
        opened, closing = self.at, '\n"@' if opening[0] == "@" else '"'
        self.put(opening)
        while not self.typed.startswith(closing, self.at) or self.doubled(closing):
            found = IN_TEXT.match(self.typed, self.at)
            if found is None and self.at == len(self.typed):
                raise Unfinished('the " is never closed', place_in(self.typed, opened))
            self.put(found[0] if found else '"')
            if found and found["code"]:
                self.code("(")
        self.put(closing)

    def doubled(self, closing: str) -> bool:
        return closing == '"' and self.typed.startswith('""', self.at)


def respelled(kind: str, token: str) -> str:
    match kind:
        case "size":
            return f"{float(token[:-2]) * UNITS[token[-2:].lower()]:.0f}"
        case "range" | "arrow":
            return f" {token} "
        case "option":
            return token.translate(DASHES)
        case "comment":
            return " "
        case _:
            return token

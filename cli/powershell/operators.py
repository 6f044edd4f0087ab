"""Operators of two values and of one. Texts are the same whatever their capitals."""

import operator
import re
from collections.abc import Callable
from typing import Any

from cli.powershell.values import Failure, Names, Record, folded, is_true, items, text

RANGE_MAX = 100_000
WHOLE_MAX = 2**63
DECIMAL = re.compile(r"[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?", re.ASCII | re.IGNORECASE)
ORDER: dict[str, Callable[[Any, Any], bool]] = {
    **{"eq": operator.eq, "ne": operator.ne, "lt": operator.lt, "le": operator.le},
    **{"gt": operator.gt, "ge": operator.ge},
}
ARITHMETIC: dict[str, Callable[[Any, Any], Any]] = {
    **{"+": operator.add, "-": operator.sub, "*": operator.mul, "/": operator.truediv},
    "%": lambda left, right: left - right * int(left / right),
}
KINDS = {
    **{"int": int, "int32": int, "long": int, "int64": int, "uint32": int, "double": float},
    **{"string": str, "bool": bool, "switch": bool, "boolean": bool},
}


def binary(name: str, left: Any, right: Any) -> Any:
    """The worth of `left name right`; Failure where these values have none."""
    word = name.removeprefix("-") or name
    sensitive = word[0] == "c" and word[1:] in {*ORDER, *MATCHING}
    word = word[1:] if word[1:] in {*ORDER, *MATCHING} and word[0] in "ci" else word
    if word in ORDER or word in MATCHING:
        compare = compared if word in ORDER else matched
        if isinstance(left, list):
            return [one for one in left if compare(word, one, right, sensitive)]
        return compare(word, left, right, sensitive)
    if name in ARITHMETIC:
        return reckoned(name, left, right)
    if name not in OTHERS:
        raise Failure(f"{name} is no operator that is known here")
    return OTHERS[name](left, right)


def compared(word: str, left: Any, right: Any, sensitive: bool) -> bool:
    """What stands left decides whether numbers or texts are compared."""
    if isinstance(left, Record) and left is right:
        return word in ("eq", "le", "ge")
    if isinstance(left, bool) or left is None or right is None:
        same = left is right if left is None or right is None else left == is_true(right)
        return ORDER[word](same, True) if word in ("eq", "ne") else False
    if isinstance(left, int | float):
        other = number(right)
        return ORDER[word](left, other) if other is not None else word == "ne"
    texts = text(left), text(right)
    return ORDER[word](*(texts if sensitive else map(folded, texts)))


def matched(word: str, left: Any, right: Any, sensitive: bool) -> bool:
    if word.endswith("like"):
        found = like(text(left), text(right), sensitive)
    else:
        found = pattern_of(right, sensitive=sensitive).search(text(left)) is not None
    return found != word.startswith("not")


def like(name: str, pattern: str, sensitive: bool = False) -> bool:
    """Whether a name fits a pattern of * for anything, ? for one sign and [ab] for a or b."""
    parts = re.findall(r"\*|\?|\[[^]]+\]|.", pattern, re.DOTALL)
    signs = {"*": ".*", "?": "."}
    regex = "".join(
        signs.get(part) or (part if len(part) > 1 else re.escape(part)) for part in parts
    )
    try:
        return bool(re.fullmatch(regex, name, re.DOTALL | (0 if sensitive else re.IGNORECASE)))
    except re.error as exc:
        raise Failure(f"{pattern!r} is no pattern: {exc}") from exc


def reckoned(name: str, left: Any, right: Any) -> Any:
    match left:
        case list() if name == "+":
            return left + items(right)
        case str() if name == "+":
            return left + text(right)
        case str() if name == "*" and isinstance(right, int):
            return left * bounded(len(left), right)
        case Names() if name == "+" and isinstance(right, Names):
            return Names([*left.items(), *right.items()])
        case None if name == "+":
            return right
    first, second = number(left), number(right)
    if first is None or second is None:
        wrong = left if first is None else right
        raise Failure(f"{text(wrong)!r} is no number, and {name} needs one")
    try:
        result = ARITHMETIC[name](first, second)
        if isinstance(result, int):  # as in the field, what outgrows 64 bits is no whole number
            return result if abs(result) < WHOLE_MAX else float(result)
        return int(result) if result.is_integer() and abs(result) < WHOLE_MAX else result
    except ZeroDivisionError:
        raise Failure("nothing can be divided by zero") from None
    except OverflowError:
        raise Failure("that number is too large") from None


def number(value: Any) -> int | float | None:
    """The number that a value stands for; None if it is none."""
    if value is None:
        return 0
    if isinstance(value, bool | int | float):
        return value
    found = text(value).strip()
    if re.fullmatch(r"0x[0-9a-f]{1,15}", found, re.IGNORECASE):
        return int(found, 16)
    if re.fullmatch(r"[-+]?\d{1,18}", found, re.ASCII):
        return int(found)
    return float(found) if DECIMAL.fullmatch(found) else None


def bounded(size: int, times: int) -> int:
    if times < 0 or size * times > RANGE_MAX:
        raise Failure(f"that is too much: at most {RANGE_MAX:,} at a time")
    return times


def counted(left: Any, right: Any) -> list[int]:
    first, last = converted("int", left), converted("int", right)
    bounded(1, abs(last - first))
    return list(range(first, last + 1) if last >= first else range(first, last - 1, -1))


def formatted(left: Any, right: Any) -> str:
    """`{0} {1}` with the values of a list."""
    values = right if isinstance(right, list) else [right]

    def part(found: re.Match[str]) -> str:
        if found[0] in ("{{", "}}"):
            return found[0][0]
        if int(found[1]) >= len(values):
            raise Failure(f"{found[0]} has no value: there are {len(values)}")
        return text(values[int(found[1])])

    return re.sub(r"\{\{|\}\}|\{(\d{1,4})\}", part, text(left))


def pattern_of(value: Any, *, sensitive: bool = False) -> re.Pattern[str]:
    try:
        return re.compile(text(value), 0 if sensitive else re.IGNORECASE)
    except re.error as exc:
        raise Failure(f"{text(value)!r} is no pattern: {exc}") from exc


def replaced(left: Any, right: Any) -> str:
    pattern, instead = [*items(right), "", ""][:2]
    return pattern_of(pattern).sub(lambda _: text(instead), text(left))


def has(left: Any, right: Any) -> bool:
    return any(compared("eq", one, right, False) for one in items(left))


def converted(kind: str, value: Any) -> Any:
    """The value as another type; Failure if it cannot be one."""
    if kind.endswith("[]"):
        return [converted(kind[:-2], one) for one in items(value)]
    match KINDS.get(kind.removeprefix("system.")):
        case None if kind in ("object", "psobject", "array", "scriptblock", "hashtable"):
            return items(value) if kind == "array" else value
        case None if kind == "pscustomobject" and isinstance(value, Names):
            return Record("", Names(value))
        case None:
            raise Failure(f"[{kind}] is no type that is known here")
        case wanted if wanted is str:
            return text(value)
        case wanted if wanted is bool:
            return is_true(value)
        case wanted:
            found = number(value)
            if found is None or found != found or abs(found) == float("inf"):
                raise Failure(f"{text(value)!r} is no number")
            return round(found) if wanted is int else float(found)


def unary(name: str, value: Any) -> Any:
    match name:
        case "!" | "-not":
            return not is_true(value)
        case "-" | "+":
            return reckoned(name, 0, value)
        case ",":
            return [value]
        case "-join":
            return "".join(map(text, items(value)))
        case _:
            raise Failure(f"{name} is no operator that is known here")


MATCHING = {"like", "notlike", "match", "notmatch"}
OTHERS: dict[str, Callable[[Any, Any], Any]] = {
    "..": counted,
    "-f": formatted,
    "-replace": replaced,
    "-contains": has,
    "-notcontains": lambda left, right: not has(left, right),
    "-in": lambda left, right: has(right, left),
    "-notin": lambda left, right: not has(right, left),
    "-join": lambda left, right: text(right).join(map(text, items(left))),
    "-split": lambda left, right: pattern_of(right).split(text(left)),
    "-xor": lambda left, right: is_true(left) != is_true(right),
}

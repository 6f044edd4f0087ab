"""One-sentence messages for invalid requests, naming the field and the expected value."""

from collections.abc import Iterable, Mapping
from typing import Any, get_args, get_origin

from pydantic import BaseModel, RootModel, ValidationError
from pydantic.fields import FieldInfo

from coordinator.io.api.models import NAME_CHARS_MAX
from protocol.suggestions import closest_match

Location = tuple[int | str, ...]

FIELDS_LISTED_MAX = 20
KEY_STEP = "[key]"
"""The end of an error's location if the key of a mapping is invalid, and not its value."""


def describe_error(error: ValidationError, model: type[BaseModel]) -> str:
    """Describe the first validation error."""
    errors = error.errors(include_url=False)
    first = errors[0]
    location, kind = first["loc"], first["type"]
    if kind == "json_invalid":
        return f"The body is not valid JSON: {first['ctx']['error']}."
    if not location:
        return f"The body must be a JSON object with {_describe_fields(model)}."
    if issubclass(model, RootModel):
        cause = _describe_entry(errors, location[:1], "an integer or a string")
        return f"Invalid value for {_quote(str(location[0]))}: {cause}."
    names, inner, field = _resolve_location(model, location)
    name = ".".join(names)
    expected = (field and field.description) or "a value as described in /api/docs"
    at = location[len(names)] if len(location) > len(names) else None
    if at is not None and _is_mapping(field) and location[-1] != KEY_STEP:
        cause = _describe_entry(errors, (*names, at), expected)
        return f"Invalid field {_quote(f'{name}.{at}')}: {cause}."
    if kind == "extra_forbidden":
        unknown = str(location[len(names)])
        near = closest_match(unknown, inner.model_fields)
        hint = f" Did you mean {near!r}?" if near else ""
        return f"Unknown field {_quote(unknown)}: expected {_describe_fields(inner)}.{hint}"
    if kind == "missing":
        return f"Missing field {name!r}: expected {expected}."
    if kind == "value_error":
        return f"Invalid field {name!r}: {first['ctx']['error']}; the field takes {expected}."
    item = f", item {at}" if isinstance(at, int) else ""
    return f"Invalid field {name!r}{item} ({_lower_first(first['msg'])}): expected {expected}."


def _describe_entry(errors: Iterable[Mapping[str, Any]], entry: Location, expected: str) -> str:
    """Say what is wrong with one entry of a mapping.

    A value that may have several types gets an error for each. Only that of its own type has the
    cause: a text that is too long is also reported as not being an integer.
    """
    for error in errors:
        if error["loc"][: len(entry)] != entry:
            continue
        if error["type"] in ("missing", "extra_forbidden"):
            problem = "missing" if error["type"] == "missing" else "unknown"
            return f"its field {_quote(str(error['loc'][-1]))} is {problem}"
        is_inside_value = len(error["loc"]) > len(entry) + 1
        if is_inside_value or not error["type"].endswith("_type"):
            return _lower_first(error["msg"])
    return f"the value has the wrong type; expected {expected}"


def _is_mapping(field: FieldInfo | None) -> bool:
    kinds = (field.annotation, *get_args(field.annotation)) if field else ()
    return any(get_origin(kind) is dict for kind in kinds)


def _resolve_location(
    model: type[BaseModel], location: Location
) -> tuple[list[str], type[BaseModel], FieldInfo | None]:
    """Follow an error location through known fields.

    Return their names, the innermost model and the last field.
    """
    names: list[str] = []
    field = None
    for step in location:
        if step not in model.model_fields:
            break
        names.append(str(step))
        field = model.model_fields[str(step)]
        kinds = (field.annotation, *get_args(field.annotation))
        nested = [kind for kind in kinds if isinstance(kind, type) and issubclass(kind, BaseModel)]
        if not nested:
            break
        model = nested[0]
    return names, model, field


def _quote(name: str) -> str:
    readable = name.isprintable() and len(name) <= NAME_CHARS_MAX
    return repr(name) if readable else repr(repr(name)[:80])


def _describe_fields(model: type[BaseModel]) -> str:
    if issubclass(model, RootModel):
        return "at least one name and its value"
    names = list(model.model_fields)
    more = " or others that /api/docs lists" if len(names) > FIELDS_LISTED_MAX else ""
    return ", ".join(names[:FIELDS_LISTED_MAX]) + more or "no fields"


def _lower_first(message: Any) -> str:
    text = str(message)
    return text[:1].lower() + text[1:]

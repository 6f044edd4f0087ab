"""Derives Pydantic models from the types in `protocol/api/`, for the OpenAPI document."""

import functools
import operator
from enum import EnumType
from types import UnionType
from typing import (
    Annotated,
    Any,
    NotRequired,
    Union,
    get_args,
    get_origin,
    get_type_hints,
    is_typeddict,
)

from pydantic import Field, GetPydanticSchema, create_model

from coordinator.io.api.models import Answered
from protocol.api.fields import Default
from protocol.vm_settings.setting import VmSetting


def with_models(hint: Any, text: type = str) -> Any:
    """Return `hint` with a model in place of each TypedDict, and `text` in place of `str`."""
    if is_typeddict(hint):
        return _model(hint)
    if get_origin(hint) in (Union, UnionType):
        return functools.reduce(operator.or_, (with_models(arg, text) for arg in get_args(hint)))
    if get_origin(hint) is list:
        return get_origin(hint)[with_models(get_args(hint)[0], text)]
    return text if hint is str else hint


DERIVED = GetPydanticSchema(lambda hint, handler: handler.generate_schema(with_models(hint)))
"""Lets a model's field have one of these types: `vm: Annotated[Vm, DERIVED]`."""


@functools.cache
def _model(kind: type) -> type[Answered]:
    marked = get_type_hints(kind, include_extras=True)
    fields: dict[str, Any] = {}
    for name, hint in get_type_hints(kind).items():
        text: type = str
        default: object = ...
        description = None
        for mark in _marks(marked[name]):
            if isinstance(mark, EnumType):
                text = mark
            elif isinstance(mark, Default):
                default = mark.value
            else:
                description = mark.description if isinstance(mark, VmSetting) else mark
        fields[name] = with_models(hint, text), Field(default, description=description)
    return create_model(kind.__name__, __base__=Answered, __doc__=kind.__doc__, **fields)


def _marks(hint: Any) -> tuple[Any, ...]:
    if get_origin(hint) is NotRequired:
        (hint,) = get_args(hint)
    return get_args(hint)[1:] if get_origin(hint) is Annotated else ()

"""Adds the settings in the table of VM settings to Pydantic models, as fields."""

from collections.abc import Callable, Iterable
from typing import Annotated, Any, Literal, TypeVar

from pydantic import BaseModel, BeforeValidator, Field, WithJsonSchema, create_model

from protocol.names import PAGE_BYTES
from protocol.schema import INT_MAX
from protocol.units import parse_size
from protocol.vm_settings.setting import Kind, VmSetting

_Model = TypeVar("_Model", bound=BaseModel)
FieldOf = Callable[[VmSetting], tuple[Any, Any]]
"""Returns the type and the `Field` of a setting."""

_TYPES = {Kind.FLAG: bool, Kind.NUMBER: int, Kind.MEMORY: int, Kind.TEXT: str, Kind.CHOICE: str}
_SIZE_SCHEMA = WithJsonSchema({"anyOf": [{"type": "string"}, {"type": "integer"}]})


def with_settings(
    settings: Iterable[VmSetting], field_of: FieldOf
) -> Callable[[type[_Model]], type[_Model]]:
    """Return a class decorator that appends a field for each of `settings` to a model."""

    def extend(model: type[_Model]) -> type[_Model]:
        added: dict[str, Any] = {setting.name: field_of(setting) for setting in settings}
        if taken := added.keys() & model.model_fields.keys():
            raise TypeError(f"{model.__name__} already has {sorted(taken)}: rename the setting")
        return create_model(
            model.__name__,
            __base__=model,
            __module__=model.__module__,
            __doc__=model.__doc__,
            **added,
        )

    return extend


def checked_type(setting: VmSetting) -> Any:
    """Return the setting's type, with its limits."""
    if setting.kind is Kind.NUMBER:
        return Annotated[int, Field(ge=setting.minimum, le=setting.maximum)]
    if setting.kind is Kind.TEXT:
        return Annotated[str, Field(min_length=setting.minimum or None, max_length=setting.maximum)]
    if setting.kind is Kind.CHOICE:
        choices: Any = Literal
        return Annotated[choices[setting.choices], BeforeValidator(setting.choice)]
    if setting.kind is Kind.MEMORY:
        limits = Field(ge=setting.minimum, le=setting.maximum or INT_MAX, multiple_of=PAGE_BYTES)
        return Annotated[int, limits, BeforeValidator(_parse_memory), _SIZE_SCHEMA]
    return _TYPES[setting.kind]


def _parse_memory(value: object) -> object:
    is_text = isinstance(value, str) and len(value) < 100
    return parse_size(str(value), PAGE_BYTES) if is_text else value


def request_description(setting: VmSetting) -> str:
    """Describe a field of a request, in words that can follow "expected" in an error."""
    if setting.kind is Kind.MEMORY:
        return setting.expected
    text = setting.description
    return f"{setting.expected}; {text[0].lower()}{text[1:].removesuffix('.')}"


def request_field(setting: VmSetting) -> tuple[Any, Any]:
    return checked_type(setting), Field(setting.default, description=request_description(setting))


def response_field(setting: VmSetting) -> tuple[Any, Any]:
    return _TYPES[setting.kind], Field(description=setting.description)


_DUMPED_ONLY_IF_SET = frozenset(
    {
        "processor_demand",
        "network_demand",
        "resource_metering",
        "memory_reserve_mb",
        "logical_processors",
        "configuration_folder",
    }
)
"""The settings that 0.2.0 lacks. Its experiments' journals have a hash of the dumped topology."""


def topology_field(setting: VmSetting) -> tuple[Any, Any]:
    def is_default(value: object) -> bool:
        return value == setting.default

    exclude_if = is_default if setting.name in _DUMPED_ONLY_IF_SET else None
    field = Field(setting.default, description=setting.description, exclude_if=exclude_if)
    return checked_type(setting), field

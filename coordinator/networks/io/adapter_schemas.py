"""Requests and responses for network adapters, virtual switches and ranges of MAC addresses."""

from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field

from coordinator.io.api.derived_models import DERIVED
from coordinator.io.api.models import Answered
from coordinator.io.api.setting_fields import (
    checked_type,
    request_description,
    response_field,
    with_settings,
)
from protocol.api.vms import NetworkAdapter
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from protocol.vm_settings.setting import Value, VmSetting
from protocol.vm_settings.switches import SWITCH_SETTINGS

Mac = Annotated[str, Field(min_length=12, max_length=17)]


def _optional_field(setting: VmSetting) -> tuple[Any, Any]:
    return checked_type(setting) | None, Field(None, description=request_description(setting))


class ChangesBody(BaseModel):
    """Settings, of which one that is missing or null keeps its value or has its default."""

    model_config = ConfigDict(extra="forbid", strict=True, frozen=True, defer_build=True)

    def changes(self) -> tuple[tuple[str, Value], ...]:
        return tuple(self.model_dump(exclude_none=True).items())


@with_settings(ADAPTER_SETTINGS.values(), _optional_field)
class AdapterBody(ChangesBody):
    """The settings of a network adapter."""


@with_settings(SWITCH_SETTINGS.values(), _optional_field)
class VirtualSwitchBody(ChangesBody):
    """The settings of a virtual switch."""


class MacRangeBody(ChangesBody):
    mac_minimum: Mac | None = Field(None, description="a MAC address, such as 00155D010000")
    mac_maximum: Mac | None = Field(None, description="a MAC address, such as 00155D0100FF")


@with_settings(SWITCH_SETTINGS.values(), response_field)
class NodeSwitch(Answered):
    node: str
    network: str = Field(description="the network that an external switch leads to")
    host_adapters: Annotated[list[NetworkAdapter], DERIVED] = Field(
        description="the node's own adapters on it"
    )


class SwitchNamed(Answered):
    node: str
    name: str


class MacRange(Answered):
    node: str
    mac_minimum: str
    mac_maximum: str


NO_CHANGE = "There is nothing to change: give at least one setting."

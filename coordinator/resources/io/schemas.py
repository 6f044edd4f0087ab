"""Request and response models for resources."""

from typing import Annotated, Any

from pydantic import Field

from coordinator.io.api.models import NODES_MAX, SETTINGS_MAX, Body, Name, Setting

Settings = Setting | Annotated[list[Name], Field(max_length=NODES_MAX)]


class SettingsBody(Body):
    settings: Annotated[dict[Name, Settings], Field(min_length=1, max_length=SETTINGS_MAX)] = Field(
        description='settings by their Windows names, such as {"FailoverThreshold": 2}'
    )

    def pairs(self) -> tuple[tuple[str, Any], ...]:
        """Return the settings as pairs. Lists become tuples, because requests are immutable."""
        return tuple(
            (name, tuple(value) if isinstance(value, list) else value)
            for name, value in self.settings.items()
        )

"""The prediction for a migration attempt, as stored in its row."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from protocol.messages import Figure, Forecast, Savings, Spread, WayAhead, Window, WritesForecast

Data = Mapping[str, Any]

SPREADS = ("wire_bytes_per_s", "pass_s", "setup_s", "switch_s")
FIGURES = ("rounds", "wire_bytes", "total_s", "blackout_s")


@dataclass(frozen=True, slots=True)
class Prediction:
    """The forecast for the attempt's policy, with the inputs that it was based on."""

    forecast: Forecast
    way: WayAhead
    windows: tuple[Window, ...]
    zero_share: float
    packed_share: float

    @classmethod
    def of(cls, told: WritesForecast, way: WayAhead) -> "Prediction | None":
        """Build a prediction, or return None if there were no samples or the policy failed."""
        if not told.forecasts:
            return None
        return cls(told.forecasts[0], way, told.windows, told.zero_share, told.packed_share)

    def data(self) -> dict[str, Any]:
        data: dict[str, Any] = _plain(self)
        return data

    @staticmethod
    def read(data: Data | None) -> "Prediction | None":
        if data is None:
            return None
        told, way = data["forecast"], data["way"]
        figures = {name: Figure(**told[name]) for name in FIGURES}
        spreads = {name: Spread(**way[name]) for name in SPREADS}
        return Prediction(
            Forecast(**{**told, **figures}),
            WayAhead(**spreads, basis=way["basis"], savings=_read_savings(way.get("savings"))),
            tuple(Window(one["seconds"], Spread(**one["pages"])) for one in data["windows"]),
            data["zero_share"],
            data["packed_share"],
        )


def _read_savings(data: Data | None) -> Savings | None:
    """Parse the savings. Rows written by older versions have none."""
    if data is None:
        return None
    spreads = {name: None if value is None else Spread(**value) for name, value in data.items()}
    return Savings(**spreads)  # type: ignore[arg-type]


def _plain(value: Any) -> Any:
    """Like `asdict`, but without deep copies: the guest is paused during the commit (S11)."""
    if isinstance(value, tuple):
        return [_plain(one) for one in value]
    names = getattr(value, "__dataclass_fields__", None)
    return {name: _plain(getattr(value, name)) for name in names} if names else value

"""The prediction for a migration attempt, as stored in its row."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from protocol.messages import (
    Figure,
    Forecast,
    PathEstimate,
    Savings,
    Spread,
    Window,
    WritesForecast,
)

Data = Mapping[str, Any]

SPREADS = ("wire_bytes_per_s", "pass_s", "setup_s", "switch_s")
FIGURES = ("rounds", "wire_bytes", "total_s", "blackout_s")


@dataclass(frozen=True, slots=True)
class Prediction:
    """The forecast for the attempt's policy, with the inputs that it was based on."""

    forecast: Forecast
    way: PathEstimate
    windows: tuple[Window, ...]
    zero_share: float
    packed_share: float

    @classmethod
    def from_report(cls, forecast_data: WritesForecast, path: PathEstimate) -> "Prediction | None":
        """Build a prediction, or return None if there were no samples or the policy failed."""
        if not forecast_data.forecasts:
            return None
        return cls(
            forecast_data.forecasts[0],
            path,
            forecast_data.windows,
            forecast_data.zero_share,
            forecast_data.packed_share,
        )

    def data(self) -> dict[str, Any]:
        data: dict[str, Any] = _to_data(self)
        return data

    @staticmethod
    def read(data: Data | None) -> "Prediction | None":
        if data is None:
            return None
        forecast_data, path = data["forecast"], data["way"]
        figures = {name: Figure(**forecast_data[name]) for name in FIGURES}
        spreads = {name: Spread(**path[name]) for name in SPREADS}
        return Prediction(
            Forecast(**{**forecast_data, **figures}),
            PathEstimate(
                **spreads, basis=path["basis"], savings=_read_savings(path.get("savings"))
            ),
            tuple(Window(item["seconds"], Spread(**item["pages"])) for item in data["windows"]),
            data["zero_share"],
            data["packed_share"],
        )


def _read_savings(data: Data | None) -> Savings | None:
    """Parse the savings. Rows written by older versions have none."""
    if data is None:
        return None
    spreads = {name: None if value is None else Spread(**value) for name, value in data.items()}
    return Savings(**spreads)  # type: ignore[arg-type]


def _to_data(value: Any) -> Any:
    """Like `asdict`, but without deep copies: the guest is paused during the commit (S11)."""
    if isinstance(value, tuple):
        return [_to_data(item) for item in value]
    names = getattr(value, "__dataclass_fields__", None)
    return {name: _to_data(getattr(value, name)) for name in names} if names else value

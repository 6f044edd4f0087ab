"""The prediction for a migration attempt, as stored in its row."""

from dataclasses import dataclass

from protocol.messages import (
    Forecast,
    PathEstimate,
    Window,
    WritesForecast,
)
from protocol.records import (
    Record,
)


@dataclass(frozen=True, slots=True)
class Prediction(Record):
    """The forecast for the attempt's policy, with the inputs that it was based on."""

    forecast: Forecast
    path: PathEstimate
    windows: tuple[Window, ...]
    zero_share: float
    compressed_share: float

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
            forecast_data.compressed_share,
        )

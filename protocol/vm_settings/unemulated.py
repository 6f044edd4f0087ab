"""How a setting declares that hvlab cannot act on it."""

from collections.abc import Callable
from typing import NamedTuple


class Unemulated(NamedTuple):
    """Why hvlab refuses the values of a setting that would change how Windows behaves.

    - `reason`: what hvlab does or lacks, as a clause.
    - `is_harmless`: whether a value besides the default asks for what hvlab does anyway.
    - `only_linux`: only a Linux guest could notice the setting, so it is descriptive for others.
    """

    reason: str
    remedy: str = "leave it at its default"
    is_harmless: Callable[[bool | int | str], bool] = lambda _: False
    only_linux: bool = False

    def refusal(self, name: str, value: bool | int | str) -> str:
        """Return the message that refuses a new value, or an empty string if that is harmless."""
        if self.is_harmless(value):
            return ""
        shown = str(value).lower() if isinstance(value, bool) else f"{value!r:.80}"
        return f"hvlab cannot apply {name} {shown}, because {self.reason}: {self.remedy}."

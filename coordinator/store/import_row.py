"""The marker row of a database restore. While it exists, no coordinator leads from the rows."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

IMPORT = "cluster-import"
"""The key shares the prefix `cluster`, so every read of the cluster row also returns it."""


@dataclass(frozen=True, slots=True)
class ImportRow:
    """Identifies the copy being restored. Some rows may still be the store's old ones."""

    term: int
    revision: int

    def data(self) -> dict[str, Any]:
        return asdict(self)

    @staticmethod
    def read(data: Mapping[str, Any]) -> "ImportRow":
        return ImportRow(data["term"], data["revision"])

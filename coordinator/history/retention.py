"""Which migration records and events the retention properties allow to delete."""

from dataclasses import dataclass

from coordinator import properties
from coordinator.store.cache import StoreCache

DAY_S = 86_400


@dataclass(frozen=True, slots=True)
class Retention:
    """Limits of age and number. A row expires with the first that it exceeds; 0 is no limit."""

    days: int = 0
    count: int = 0

    @property
    def keeps_all(self) -> bool:
        return not self.days and not self.count

    def is_expired(self, newer: int, age_s: float) -> bool:
        """Decide for a row after which `newer` numbers were given out."""
        return 0 < self.count <= newer or 0 < self.days * DAY_S < age_s


def migration_retention(cache: StoreCache) -> Retention:
    days = properties.number(cache, "MigrationRetentionDays")
    return Retention(days, properties.number(cache, "MigrationRetentionCount"))


def event_retention(cache: StoreCache) -> Retention:
    days = properties.number(cache, "EventRetentionDays")
    return Retention(days, properties.number(cache, "EventRetentionCount"))

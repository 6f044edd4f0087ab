"""Rules on the resources and termination of migrations: I12, I13 and L4."""

from collections.abc import Iterator

from lab.verify.checker.evidence import Evidence
from lab.verify.checker.finding import NotCheckable, counterexample
from lab.verify.checker.migrations import ENDED_TOO_SOON, ROUNDING_S, find_migrations
from lab.verify.checker.record import Attempt, Lab, Networks, Record

CLEANUP_TIMEOUT_S = 60.0
"""Both nodes of a decided attempt clean up, or leave the view, well within this time."""


def check_migration_slots(record: Record) -> Iterator[Evidence]:
    """I12: no node is the source or target of more concurrent migrations than it has slots."""
    slots = max(lab.places for lab in (record.lab, *record.lines_of(Lab)))
    busy: dict[str, list[Attempt]] = {}
    for migration in sorted(find_migrations(record), key=lambda migration: migration.last.began_s):
        new = migration.last
        violations = []
        for node in (new.source, new.target):
            active = [
                old
                for old in busy.get(node, ())
                if old.ended_s is None or old.ended_s > new.began_s + ROUNDING_S
            ]
            busy[node] = [*active, new]
            if len(active) >= slots:
                text = f"{node} takes part in {len(busy[node])} migrations at once"
                violations.append(counterexample(text, *busy[node], at_s=new.began_s))
        yield migration.checked(violations)


def check_migration_networks(record: Record) -> Iterator[Evidence]:
    """I13: pages travel over a network that is enabled for live migration."""
    settings = record.lines_of(Networks)
    migrations = [each for each in find_migrations(record) if each.last.network is not None]
    if not settings or not migrations:
        raise NotCheckable(
            "the record lacks the enabled migration networks or a migration that used one"
        )
    for migration in migrations:
        line = migration.last
        # The networks may have changed during the migration, or so shortly before it that the
        # change was seen only together with its end.
        before = [setting for setting in settings if setting.at <= line.began_s]
        during = [setting for setting in settings if line.began_s < setting.at <= line.at]
        known = [*(before[-1:] or settings[:1]), *during]
        violations = []
        if all(line.network not in setting.names for setting in known):
            text = (
                f"{line.vm} migrated over {line.network}, which is not enabled for live migration"
            )
            violations.append(counterexample(text, known[-1], line, at_s=line.began_s))
        yield migration.checked(violations)


def check_migrations_end(record: Record) -> Iterator[Evidence]:
    """L4: both nodes clean up after an attempt is decided. An open attempt may still be copying."""
    end = record.lines[-1]
    for migration in find_migrations(record):
        since = migration.decided
        if migration.last.ended_s is not None:
            yield migration.checked([])
        elif since is None or end.at <= since.at + CLEANUP_TIMEOUT_S:
            yield migration.not_checked(ENDED_TOO_SOON)
        else:
            text = f"{migration.name} was {since.decision} but never ended"
            yield migration.checked([counterexample(text, since, end)])

"""The list of a rehearsal's faults."""

from lab.rehearsal.faults import calls, migrations, restarts, starting_states
from lab.rehearsal.faults.case import Case

KINDS: tuple[type[Case], ...] = (
    migrations.MigrationFails,
    migrations.MigrationCrawls,
    restarts.StaysDown,
    starting_states.NodeDown,
    starting_states.NodePaused,
    calls.CallFails,
    calls.ReplyLost,
    migrations.TargetDies,
    migrations.SourceDies,
    calls.Interrupted,
)
"""In the order in which the cases run: what most often happens on a real cluster is first."""

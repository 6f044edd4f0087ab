"""The list of a rehearsal's faults."""

from windows.rehearsal.faults import calls, migrations, restarts, starting_states, storage
from windows.rehearsal.faults.case import Case

KINDS: tuple[type[Case], ...] = (
    migrations.MigrationFails,
    starting_states.VmPinned,
    starting_states.NoRoom,
    migrations.MigrationCrawls,
    restarts.StaysDown,
    restarts.NoRejoin,
    starting_states.NodeDown,
    starting_states.NodePaused,
    starting_states.VmOff,
    starting_states.NoShutdown,
    starting_states.WitnessFailed,
    storage.JobFails,
    storage.JobFailsWhileOff,
    storage.ExportFailsOnce,
    storage.VolumeFull,
    calls.CallFails,
    calls.KeepsFailing,
    calls.ReadFails,
    calls.ReplyLost,
    migrations.TargetDies,
    migrations.SourceDies,
    calls.Interrupted,
)
"""In the order in which the cases run: what most often happens on a real cluster is first."""

"""The checks of liveness, which need a run to settle first."""

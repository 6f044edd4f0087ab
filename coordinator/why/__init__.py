"""The analysis behind `hvlab why`: it explains durations, outcomes and placement from records and
the event log.

Start with `attempts` and `vms`, the two entry points. `causes` defines their result types.
"""

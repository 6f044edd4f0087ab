"""The node agent: one process per cluster node, which runs VMs and executes the coordinator's
orders.

Start with `core`, the state machine, whose inputs are in `events` and whose outputs are in
`actions`. `io.driver` executes the actions. Each subpackage covers one subject (membership,
migration, storage, ...) and keeps its I/O in an `io` package.
"""

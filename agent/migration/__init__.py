"""The agent's side of live migration.

Start with the two state machines, `source` and `target`; their states are in `source_states` and
`target_states`. `attempts` routes events to them, and `io` executes their actions. `stream`
transfers pages, and `postcopy` fetches those still missing after the switchover. S1 to S14 are the
members of `protocol.names.Step`.
"""

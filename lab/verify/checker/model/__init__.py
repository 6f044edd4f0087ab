"""The reference model: the state that the accepted requests ask for.

`state` has the settings, `wishes` what each guest should do, and `node_states` the nodes' states.
It shares no deciding code with the coordinator. docs/internals/checker.md explains it.
"""

"""The network protocol and disk access of Cluster Shared Volumes.

Client side: start with `volumes`, the file API that VMs use. It calls `client`, which does direct
I/O or sends requests over `owner_link`. Owner side: `server` accepts connections, `ownership`
drives the owner state machine, and `service` executes requests on a `mount`. Both sides use
`framing`.
"""

"""Shared storage as the coordinator manages it.

`disks` handles clustered disks: ownership, persistent reservation keys and fencing. `volumes`
handles the Cluster Shared Volumes (CSV) on them, and `vm` the files of VMs. Start with
`disks.reconciler`.
"""

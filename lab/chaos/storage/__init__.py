"""`hvlab chaos --storage`: faults on shared storage, followed by a check of the disks."""

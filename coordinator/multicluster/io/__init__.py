"""The running cluster slots (`slot.py`) and their host. Start with `cluster_host.py`."""

"""QEMU's own migration, as a case of an experiment. Start at `cases.py`."""

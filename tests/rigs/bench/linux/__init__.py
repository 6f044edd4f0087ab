"""The same Linux guest, migrated by hvlab and by QEMU's own migration.

Start with measure.py. lab_guest.py and qemu_guest.py each run and migrate one guest, clients.py has
their Redis clients, and results.py summarises the samples.
"""

"""The files of VMs: validation, dedicated disks, storage migration and cleanup.

Start with `requirements` for placement and with `moves` for storage migration.
"""

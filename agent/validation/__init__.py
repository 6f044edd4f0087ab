"""The node's part in cluster validation: inventory, connectivity and disk tests.

The coordinator requests measurements and evaluates them (`coordinator.validation`). Start with
`io.runner`, which dispatches a request. `disk_tests` has the SCSI sequences.
"""

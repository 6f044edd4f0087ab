"""Witness storage: folders for a file share witness, iSCSI sessions for a disk witness.

Start with `locator`, which picks `folder` and `folder_db_copy`, or `lun`, for a witness path.
`blocking_runner` runs their blocking calls in threads.
"""

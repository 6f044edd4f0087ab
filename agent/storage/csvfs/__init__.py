"""The journaled file system on a Cluster Shared Volume. It performs no I/O.

Start with `filesystem`, which has the operations. They change the in-memory metadata (`directory`),
and `group_commit` turns the changes into a `transaction` for the caller to write. `layout`,
`journal`, `journal_records` and `checkpoint` define the on-disk format. `mkfs` formats a volume,
`recovery` mounts it and `fsck` checks it.
"""

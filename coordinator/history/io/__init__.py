"""Paged reads of old rows, the leader's housekeeping, etcd compaction and log rotation."""

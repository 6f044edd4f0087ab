"""Paged reads of old rows, the housekeeping of the leader, and etcd compaction."""

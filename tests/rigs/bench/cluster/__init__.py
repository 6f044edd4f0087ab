"""Cluster benchmarks: failover time (`failover`), heartbeats under load (`heartbeats`,
`shared_link`) and the idle cost of a large cluster (`scale`).
"""

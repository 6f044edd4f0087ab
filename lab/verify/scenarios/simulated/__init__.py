"""The simulated backend of scenarios: runs a script on a `SimCluster`."""

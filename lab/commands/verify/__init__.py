"""The commands that test a cluster: scenarios, chaos and recorded runs."""

"""The cluster's event log. `entries` defines the id, level and text of every event."""

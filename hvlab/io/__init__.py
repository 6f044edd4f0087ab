"""The I/O behind `Lab`. The API client and the processes of commands are in `protocol.client`."""

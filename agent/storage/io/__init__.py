"""The storage I/O layer: `driver` executes the state machine's actions on the `disk_loop`."""

"""The endpoint's sockets, files and child processes."""

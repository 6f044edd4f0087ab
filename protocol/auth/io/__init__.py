"""The secret file, and the handshake on a connection."""

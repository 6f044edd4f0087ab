"""The page stream of a pre-copy: wire format, compression, delta encoding and rate limiting.

Start with `batches`, the wire format. The sockets and threads are in `io`.
"""

"""Routes and request handlers, one module per subject. Start with `registry`, which collects them.

A handler takes a `Call` and returns a `Reply`, and does not depend on the HTTP server.
"""

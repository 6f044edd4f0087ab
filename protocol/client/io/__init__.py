"""`api_client` calls the HTTP API, and `batch` drives an `hvlab batch` process at a `site`."""

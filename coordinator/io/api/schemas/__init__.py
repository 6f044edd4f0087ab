"""Pydantic models of the HTTP API. Start with `requests` and `responses`.

Model names, field names and descriptions appear in the OpenAPI document, and the names are public.
Responses are plain data built by `from_status`; the response models only describe them.
"""

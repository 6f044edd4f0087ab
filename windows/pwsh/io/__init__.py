"""Finding, installing and starting pwsh."""

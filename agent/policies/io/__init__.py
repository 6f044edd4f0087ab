"""Loading of policy plug-ins from files and installed packages; see `loader`."""

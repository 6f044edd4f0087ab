"""Compares two readings of nested data, to find the figures that have become 0, false or empty."""

from fnmatch import fnmatchcase

ITEM_KEYS = ("name", "node", "vm", "path", "id", "attempt")


def flatten(data, path=""):
    """Return each value by its path, also the lists and objects. Items are named in brackets."""
    values = {path: data}
    if isinstance(data, dict):
        for key, value in data.items():
            values |= flatten(value, f"{path}.{key}")
    elif isinstance(data, list):
        for position, item in enumerate(data):
            if isinstance(item, dict):
                name = next((item[key] for key in ITEM_KEYS if item.get(key)), position)
                values |= flatten(item, f"{path}[{name}]")
    return values


def is_zero(value):
    """Null is not, because it says that the value is unknown."""
    return value is not None and not value


def zeroed(healthy, faulty):
    """Return the paths of two flattened readings whose values have become 0, false or empty."""
    return {path for path, value in faulty.items() if is_zero(value) and healthy.get(path)}


def matches(path, pattern):
    """A pattern has alternatives between spaces, and * is its only special character."""
    return any(fnmatchcase(path, each.replace("[", "[[]")) for each in pattern.split())


def unexplained(paths, reasons):
    """Return the paths that match no pattern of `reasons`."""
    return sorted(path for path in paths if not any(matches(path, each) for each in reasons))


def unused(paths, reasons):
    """Return the patterns of `reasons` that match no path."""
    patterns = (pattern for each in reasons for pattern in each.split())
    return [pattern for pattern in patterns if not any(matches(path, pattern) for path in paths)]

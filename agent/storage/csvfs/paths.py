"""Paths on a volume. Names are case-insensitive and case-preserving."""

from agent.storage.errors import BadName

NAME_BYTES_MAX = 255
DEPTH_MAX = 64


def check_name(name: str) -> str:
    if name in {"", ".", ".."}:
        raise BadName(f"invalid name {name!r}: a name must not be empty, . or ..")
    if bad := sorted({char for char in name if char in "/\\\0"}):
        raise BadName(f"invalid name {name!r}: the character {bad[0]!r} is not allowed")
    try:
        size = len(name.encode())
    except UnicodeEncodeError:
        raise BadName(f"invalid name {name!r}: it cannot be encoded as UTF-8") from None
    if size > NAME_BYTES_MAX:
        raise BadName(
            f"the name {name[:20]}... is {size} bytes long; the limit is {NAME_BYTES_MAX}"
        )
    return name


def split_path(path: str) -> tuple[str, ...]:
    """Split a path such as `/vm1/disk.vhd` into validated names. It cannot escape the root."""
    if not path.startswith("/"):
        raise BadName(f"invalid path {path!r}: it must start with /, the root of the volume")
    if path == "/":
        return ()
    names = tuple(path[1:].split("/"))
    if len(names) > DEPTH_MAX:
        raise BadName(f"the path is {len(names)} levels deep; the limit is {DEPTH_MAX}")
    for name in names:
        check_name(name)
    return names

"""The names that a lab gives to its VMs, folders and disks."""

import unicodedata
from random import Random

PLAIN = tuple("abcdefg")

FOLDING = ("Größe", "Maße", "Gießen", "café", "Ångström", "kırşehir", "İzmir", "ﬁançé", "Ὀδός")
"""Each has letters on which upper case, case folding and normalisation disagree."""

MARKUP = ("[ab]", "[b]a", "a [/b]", "*", "a?", "<i>&amp;", "it's $a", "%41 #1", "{0}", "a`b;c")

RESERVED = ("saved", "Saved", "checkpoints", "Checkpoints")
"""The folders that hvlab puts into a VM's folder."""

LONGEST = ("x" * 100, "ü" * 100, "x" * 99 + "ß")
"""A VM's name has at most 100 characters."""

STEM_BYTES_MAX = 192 - len(".vhdx")
NOT_IN_FILE_NAMES = '<>:"/\\|?*'


def spellings(name: str) -> list[str]:
    """Return the other texts that some rule of comparison takes for `name`."""
    others = {
        name.swapcase(),
        name.upper(),
        name.casefold(),
        name.replace("i", "\N{LATIN SMALL LETTER DOTLESS I}"),
        name.replace("ß", "ss"),
        name.replace("ss", "ß"),
        *(unicodedata.normalize(form, name) for form in ("NFC", "NFD", "NFKC")),
    }
    return sorted(others - {name})


def draw(random: Random) -> list[str]:
    """Return the names for one lab. They are few, so that they meet each other."""
    folding = random.sample(FOLDING, 3)
    return [
        *PLAIN[:2],
        *folding,
        *(random.choice(spellings(name)) for name in folding[:2]),
        *random.sample(MARKUP, 2),
        random.choice(LONGEST),
        random.choice(RESERVED),
    ]


def as_file_name(name: str) -> str:
    """Return `name` without what a file's name cannot have, and with room for an extension."""
    allowed = "".join(char for char in name if char not in NOT_IN_FILE_NAMES)
    return allowed.encode()[:STEM_BYTES_MAX].decode(errors="ignore") or "_"

"""Records who uses a converted container image, so that the cache keeps it.

The image's folder has a subfolder with a file for each VM whose disk is not filled yet. The time of
that subfolder is the image's last use. An image without it is of 0.7.0, and its VMs are unknown.
"""

import contextlib
import secrets
from pathlib import Path

CLAIMS_FOLDER = "hvlab-claims"


def claim_image(disk_image: str) -> Path:
    """Keep the image until the result is passed to `release_image`."""
    claim = Path(disk_image).parent / CLAIMS_FOLDER / secrets.token_hex(8)
    with contextlib.suppress(OSError):  # it is not in a cache, or in one that cannot be changed
        claim.touch()
    return claim


def release_image(claim: Path) -> None:
    with contextlib.suppress(OSError):
        claim.unlink()

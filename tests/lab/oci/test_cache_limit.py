"""The cache of converted images removes the oldest, but none that a VM may need."""

import os
import time

from lab.oci.cache_limit import GRACE_S, mark_used, trim_cache
from protocol.io.image_claims import CLAIMS_FOLDER, claim_image, release_image

IMAGE_BYTES = 1 << 16


def converted(cache, number):
    image = cache / f"{number:032x}-1"
    (image / CLAIMS_FOLDER).mkdir(parents=True)
    (image / "disk.raw").write_bytes(os.urandom(IMAGE_BYTES))
    return image


def make_old(*images):
    for number, image in enumerate(images):
        at = time.time() - 2 * GRACE_S + number
        os.utime(image / CLAIMS_FOLDER, (at, at))


def test_least_recently_used_is_removed_first(tmp_path):
    images = [converted(tmp_path, number) for number in (2, 1, 3)]
    release_image(claim_image(str(images[0] / "disk.raw")))
    make_old(*images)

    trim_cache(tmp_path, IMAGE_BYTES * 5 // 2, print)

    assert [image for image in images if image.exists()] == images[1:]


def test_images_that_may_be_needed_stay_above_the_limit(tmp_path):
    claimed, recent, released = (converted(tmp_path, number) for number in range(3))
    claim_image(str(claimed / "disk.raw"))
    make_old(claimed, recent, released)
    mark_used(recent)
    (released / CLAIMS_FOLDER).rmdir()  # as 0.7.0 has left it
    notes = []

    trim_cache(tmp_path, 1, notes.append)

    assert len(list(tmp_path.glob("*/disk.raw"))) == 3
    assert "may still need" in notes[0]

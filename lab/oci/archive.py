"""Finds the image in a file of `docker save` or `podman save`.

Docker's format has a manifest.json, and the OCI layout an index.json. Docker 25 and later write
both. The archive and each layer may be compressed.
"""

import hashlib
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import IO

from pydantic import BaseModel, Field, TypeAdapter, ValidationError

from lab.oci.config import PLATFORM, ImageConfig
from lab.oci.tree import BadImage
from protocol.io import compressed

SAVE_AGAIN = "write it again with docker save -o FILE IMAGE"
DAMAGE = (tarfile.TarError, *compressed.DAMAGE)
JSON_BYTES_MAX = 4 << 20
MEMBERS_MAX = 10_000
_NAME_ANNOTATIONS = ("io.containerd.image.name", "org.opencontainers.image.ref.name")


class _DockerManifest(BaseModel):
    config: str = Field(alias="Config")
    tags: list[str] | None = Field(default=None, alias="RepoTags")
    layers: list[str] | None = Field(alias="Layers")


class _Platform(BaseModel):
    variant: str | None = None


class _Descriptor(BaseModel):
    digest: str
    platform: _Platform | None = None
    annotations: dict[str, str] | None = None

    @property
    def path(self) -> str:
        return "blobs/" + self.digest.replace(":", "/")

    @property
    def name(self) -> str:
        return next(filter(None, map((self.annotations or {}).get, _NAME_ANNOTATIONS)), "")


class _OciDocument(BaseModel):
    """An index, which has `manifests`, or a manifest."""

    manifests: list[_Descriptor] | None = None
    config: _Descriptor | None = None
    layers: list[_Descriptor] | None = None


@dataclass(frozen=True, slots=True)
class SavedImage:
    """`digest` is the hash of the configuration, which in turn has the hash of each layer."""

    name: str
    digest: str
    config: ImageConfig
    layers: list[str]
    variant: str
    """The level of the instruction set that it needs: for amd64, from v1 to v4."""

    origin: str
    """The same for all builds of one image."""


def _for_oldest_processor(images: list[SavedImage]) -> list[SavedImage]:
    """Of one image's builds for several levels, return the one that most processors can run."""
    if len({image.origin for image in images}) > 1:
        return images
    lowest = min(image.variant for image in images)
    return [image for image in images if image.variant == lowest]


class Archive:
    """Raises `BadImage`, or one of `DAMAGE`."""

    def __init__(self, tar: tarfile.TarFile) -> None:
        self._tar = tar
        self._members: dict[str, tarfile.TarInfo] = {}
        for count, member in enumerate(tar):
            if count >= MEMBERS_MAX:
                break
            self._members[member.name.removeprefix("./")] = member

    def open(self, path: str) -> IO[bytes]:
        try:
            file = self._tar.extractfile(self._members[path])  # follows links in the archive only
        except (KeyError, RecursionError):
            file = None
        if file is None:
            raise BadImage(f"it is incomplete, as it lacks {path!r}: {SAVE_AGAIN}")
        return file

    def find_image(self) -> SavedImage:
        """Return the archive's only image for the guest's processor."""
        images: dict[str, SavedImage] = {}
        try:
            for image in self._oci_images("index.json", set()):
                images.setdefault(image.digest, image)
            for image in self._docker_images():
                # containerd lists one build here, by its short name. Only the index relates them.
                indexed = images.get(image.digest, image)
                images[image.digest] = replace(
                    image, variant=indexed.variant, origin=indexed.origin
                )
        except (ValidationError, RecursionError):
            raise BadImage(f"its manifest or configuration is invalid: {SAVE_AGAIN}") from None
        if not images:
            raise BadImage(
                f"it has no manifest, so it is truncated or from docker export: {SAVE_AGAIN}"
            )
        suitable = [image for image in images.values() if image.config.platform == PLATFORM]
        if not suitable:
            platform = next(iter(images.values())).config.platform
            raise BadImage(
                f"it is for {platform!r}, but guests are {PLATFORM}: pull or build it with "
                f"--platform {PLATFORM}, and save it again"
            )
        suitable = _for_oldest_processor(suitable)
        if len(suitable) > 1:
            names = ", ".join(image.name for image in suitable)
            raise BadImage(f"it has several images ({names}): save only one of them")
        (image,) = suitable
        if len(image.layers) != len(image.config.rootfs.diff_ids or ()):
            raise BadImage(f"its manifest and its configuration list other layers: {SAVE_AGAIN}")
        for path in image.layers:
            self.open(path).close()
        return image

    def _docker_images(self) -> Iterator[SavedImage]:
        if "manifest.json" in self._members:
            text = self._read("manifest.json")
            for manifest in TypeAdapter(list[_DockerManifest] | None).validate_json(text) or ():
                name = manifest.tags[0] if manifest.tags else ""
                yield self._image(name, manifest.config, manifest.layers or [])

    def _oci_images(
        self,
        path: str,
        seen: set[str],
        name: str = "",
        origin: str = "",
        variant: str | None = None,
    ) -> Iterator[SavedImage]:
        """An index lists all platforms, but only those that were pulled are in the archive."""
        if path not in self._members or path in seen:
            return
        seen.add(path)
        document = _OciDocument.model_validate_json(self._read(path))
        for descriptor in document.manifests or ():
            listed = None if descriptor.platform is None else descriptor.platform.variant
            yield from self._oci_images(
                descriptor.path,
                seen,
                name=name or descriptor.name,
                origin=origin or descriptor.name or descriptor.digest,
                variant=listed,
            )
        if document.config is not None and document.config.path in self._members:
            layers = [layer.path for layer in document.layers or ()]
            yield replace(self._image(name, document.config.path, layers, variant), origin=origin)

    def _image(
        self, name: str, config_path: str, layers: list[str], variant: str | None = None
    ) -> SavedImage:
        text = self._read(config_path)
        digest = hashlib.sha256(text).hexdigest()
        shown = name[:255] if name and name.isprintable() else digest[:12]
        config = ImageConfig.model_validate_json(text)
        return SavedImage(shown, digest, config, layers, variant or config.variant or "v1", shown)

    def _read(self, path: str) -> bytes:
        with self.open(path) as file:
            return file.read(JSON_BYTES_MAX)

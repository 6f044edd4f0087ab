"""`hvlab image`: build the Linux guest, and convert container images."""

from pathlib import Path
from typing import Annotated

import typer

from cli.errors import BadContainerImage, Interrupted, NoLinuxImage
from cli.session import Json, examples
from lab.commands.labs import print_json
from lab.process.interrupts import interrupt_on_termination
from linux_image.io.cache import INTERRUPTED, LinuxImage, build_image, image_folder, read_image
from linux_image.recipe import PACKAGES, ImageError

group = typer.Typer(
    no_args_is_help=True, help="Build the built-in Linux guest, and convert container images."
)
Folder = Annotated[
    Path | None,
    typer.Option(
        "--folder",
        metavar="FOLDER",
        help="The image's folder. Default: $HVLAB_LINUX_IMAGE, or else your cache.",
    ),
]


@group.command(
    epilog=examples(
        "hvlab image build", "hvlab image build --force", "hvlab image build --folder x"
    )
)
def build(
    folder: Folder = None,
    force: Annotated[
        bool, typer.Option("--force", help="Build it again, from the current packages.")
    ] = False,
    as_json: Json = False,
) -> None:
    """Build a small Linux with a shell, ssh, HTTP and Redis from Debian's packages.

    It works on any distribution, needs no root and installs nothing. The mirror is the one in
    $HVLAB_DEBIAN_MIRROR, or else the one that apt or debootstrap knows. The first
    hvlab vm create --guest linux runs it by itself.
    """
    try:
        with interrupt_on_termination():
            image = build_image(_resolve(folder), force=force)
    except KeyboardInterrupt:
        raise Interrupted(INTERRUPTED) from None
    except ImageError as error:
        raise NoLinuxImage(error.message) from None
    _describe(image, as_json)


@group.command(epilog=examples("hvlab image show", "hvlab image show --json"))
def show(folder: Folder = None, as_json: Json = False) -> None:
    """Show the image's files and package versions."""
    try:
        place = _resolve(folder)
        image = read_image(place)
    except ImageError as error:
        raise NoLinuxImage(error.message) from None
    if image is None:
        raise NoLinuxImage(f"there is no Linux guest image in {place}: run hvlab image build")
    _describe(image, as_json)


@group.command(epilog=examples("hvlab image convert app.tar"))
def convert(
    file: Annotated[
        str,
        typer.Argument(metavar="FILE", help="A file from docker save or podman save; - for stdin."),
    ],
    as_json: Json = False,
) -> None:
    """Convert a container image to a disk, and print its folder.

    The first VM with that image does this by itself. The folder is in $HVLAB_CONTAINER_IMAGES, or
    else in your cache. It may be deleted once its VMs have run.
    """
    from lab.oci.convert import convert as convert_image
    from lab.oci.tree import BadImage

    try:
        with interrupt_on_termination():
            folder = convert_image(file)
    except KeyboardInterrupt:
        raise Interrupted("the conversion was interrupted: run the command again") from None
    except BadImage as error:
        raise BadContainerImage(error.message) from None
    if as_json:
        print_json({"folder": str(folder)})
    else:
        typer.echo(folder)


def _resolve(folder: Path | None) -> Path:
    return image_folder() if folder is None else folder.expanduser().absolute()


def _describe(image: LinuxImage, as_json: bool) -> None:
    files = {"folder": str(image.folder), "kernel": str(image.kernel), "initrd": str(image.initrd)}
    if as_json:
        details = {"append": image.append, "digest": image.digest, "packages": image.packages}
        print_json(files | details)
        return
    main = {
        name: version
        for name, version in image.packages.items()
        if name in PACKAGES or name.startswith("linux-image-")
    }
    typer.echo(f"Kernel:    {image.kernel}\nInitramfs: {image.initrd}")
    typer.echo(f"Packages:  {', '.join(f'{name} {version}' for name, version in main.items())}")


def add_to(app: typer.Typer) -> None:
    app.add_typer(group, name="image")

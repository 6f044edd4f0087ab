"""The released path of the command that builds the image. The code is in `linux_image/`."""

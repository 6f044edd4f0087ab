"""Converts a saved container image to the disk of a Linux VM. Nothing from it runs on the host.

Start with convert.py. Inside the guest, linux_image/program.sh starts the image's program.
"""

"""The image of the built-in Linux guest: a kernel and an initramfs made from Debian's packages.

Start with io/cache.py, which finds the image or has io/build.py make it. recipe.py lists what goes
in, and rc.sh is the guest's boot script. Agents, the CLI and the lab all need the image.
"""

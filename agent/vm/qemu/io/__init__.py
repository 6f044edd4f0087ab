"""The QEMU process, its monitor and devices, and the worker that controls them."""

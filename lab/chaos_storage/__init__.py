"""Entry point of `make chaos-storage`. The code is in `lab.chaos.storage`."""

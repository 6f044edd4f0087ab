"""What the fabrics `loopback`, `netns` and `compose` share. `lab.deploy.fabrics` lists them.

`layout` defines their interface. `shaping` and `cuts` describe the kernel's queues and the link
faults, and `switch_config` the VM switch's networks.
"""

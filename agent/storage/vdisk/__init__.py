"""Virtual disks: the path from a guest's disk requests to its VHD. All of it is in `io`."""

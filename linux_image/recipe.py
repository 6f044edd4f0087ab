"""What the image contains."""

from protocol.errors import Refused

SUITE = "bookworm"
RELEASE_KEY = (
    "mDMEY865UxYJKwYBBAHaRw8BAQdAd7Z0srwuhlB6JKFkcf4HU4SSS/xcRfwEQWzrcrf6AEq0SURlYmlhbiBTdGFi"
    "bGUgUmVsZWFzZSBLZXkgKDEyL2Jvb2t3b3JtKSA8ZGViaWFuLXJlbGVhc2VAbGlzdHMuZGViaWFuLm9yZz6IlgQT"
    "FggAPhYhBE1k/sEZwgKQZ9bnkfjSWFuHg9SBBQJjzrlTAhsDBQkPCZwABQsJCAcCBhUKCQgLAgQWAgMBAh4BAheA"
    "AAoJEPjSWFuHg9SBSgwBAP9qpeO5z1s5m4D4z3TcqDo1wez6DNya27QWWoG/4oBsAQCEN8Z00DXagPHbwrvsY2t9"
    "BCsT+PgnSn9biobwX7bDDg=="
)
"""The public key that signs Debian 12's releases, from the package debian-archive-keyring.

Its fingerprint is 4D64FEC119C2029067D6E791F8D2585B8783D481, and it expires in January 2031. Other
distributions have no such keyring, or one that is too old.
"""

KERNEL_PACKAGE = "linux-image-cloud-amd64"
PACKAGES = ("busybox-static", "crun", "dropbear-bin", "e2fsprogs", "linuxptp", "redis-tools")

PROGRAMS = {
    "busybox": "busybox",
    "crun": "crun",
    "dropbear": "dropbear",
    "mkfs.ext4": "mke2fs",
    "e2fsck": "e2fsck",
    "resize2fs": "resize2fs",
    "phc_ctl": "phc_ctl",  # BusyBox can step the clock only to a whole second
    "redis-server": "redis-check-rdb",  # one program, which acts according to its name
    "redis-cli": "redis-cli",
    "redis-benchmark": "redis-benchmark",
}
"""Each program's name in the guest and in its package."""

EXTRA_LIBRARIES = ("libgcc_s.so.1",)
"""Loaded at run time, so no program's header lists them."""

MODULES = ("virtio_pci", "virtio-rng", "virtio_net", "virtio_blk", "button", "evdev")
DVD_MODULES = ("virtio_scsi", "sr_mod", "isofs")
"""Loaded only if the VM has a DVD drive."""

PROGRAM_MODULES = ("qemu_fw_cfg",)
"""Loaded only if it runs a container image."""

BOOT_OPTIONS = (
    "mitigations=off cryptomgr.notests no_timer_check noreplace-smp init_on_alloc=0 audit=0 "
    "lsm=capability ipv6.disable=1 tsc=reliable norandmaps randomize_kstack_offset=off "
    "hardened_usercopy=off psi=0 cgroup.memory=nokmem,nosocket nowatchdog preempt=none "
    "rodata=off initcall_blacklist=ftrace_check_for_weak_functions,trace_eval_init"
)
"""Kernel options that save work on an emulated processor.

With `norandmaps`, each start of a program finds the code that QEMU translated for the last one.
/etc/program turns that off again for a container's program.
"""

FOLDERS = ("data", "dev", "etc/dropbear", "mnt", "proc", "root/.ssh", "run", "sys", "tmp", "www")

TEXT_FILES = {
    "etc/passwd": "root:x:0:0:root:/root:/bin/sh\n",
    "etc/group": "root:x:0:\n",
    "etc/hostname": "linux\n",
    "etc/hosts": "127.0.0.1 localhost\n",
    "etc/resolv.conf": "",
    "etc/profile": "export PS1='\\h:\\w\\$ '\ncd\n: >/run/has-prompt\n",
    "etc/inittab": (
        "::sysinit:/etc/rc\n"
        "ttyS0::respawn:-/bin/sh\n"
        "::ctrlaltdel:/bin/reboot\n"
        "::respawn:/etc/integration\n"
        "::shutdown:/etc/shutdown\n"
    ),
    "etc/mke2fs.conf": (
        "[defaults]\n"
        "base_features = sparse_super,large_file,filetype,resize_inode,dir_index,ext_attr\n"
        "blocksize = 4096\n"
        "inode_size = 256\n"
        "[fs_types]\n"
        "ext4 = {\n"
        "features = has_journal,extent,huge_file,flex_bg,metadata_csum,dir_nlink,extra_isize\n"
        "}\n"
        "small = {\ninode_ratio = 4096\n}\n"
        "floppy = {\ninode_ratio = 8192\n}\n"
    ),
}

SCRIPTS = {
    "etc/acpi/PWRF/00000080": "#!/bin/sh\nexec poweroff\n",
    # Init would end the programs only after this, when their files keep the disks mounted.
    "etc/shutdown": """#!/bin/sh
rm -f /run/booted
[ ! -p /run/integration ] || echo 1<>/run/integration
[ -z "$hvlab_stop_signal" ] || /etc/stop-program
kill -TERM -1
sleep 1
for _ in 1 2 3 4; do grep -q ' /data ' /proc/mounts && ! umount /data && sleep 1; done 2>/dev/null
kill -KILL -1
umount -a -r -t ext4 2>/dev/null
""",
    # The program gets 40 of the 60 seconds for which the cluster waits for a shutdown.
    "etc/stop-program": """#!/bin/sh
: >/run/stopping
tries=160
while [ ! -e /run/ended ] && [ $((tries -= 1)) -gt 0 ]; do
    [ -n "$is_sent" ] || ! crun kill program "$hvlab_stop_signal" 2>/dev/null || is_sent=1
    usleep 250000
done
[ -e /run/status ] || crun kill program 9
""",
    # The lab's DHCP server sends the VM's name, and in option 224 the lab's ssh key. Option 225 has
    # the address in 127/8 at which clients reach the VM. The interface gets only that one, so that
    # a client which follows what a server announces stays on the machine. The leased address is a
    # local route, which no program lists: the gateway needs it, and so do guests that drop 127/8.
    # The route to 127.A.B.0 tells the VM switch all this: see lab/net/vmswitch/guest_addresses.py.
    "etc/dhcp-event": """#!/bin/sh
[ "$1" = bound ] || exit 0
[ -z "$opt224" ] || echo "$opt224" | xxd -r -p >/root/.ssh/authorized_keys
echo "${hostname:-linux}" >/proc/sys/kernel/hostname
echo "${hostname:-linux}" >/www/index.html
echo "${hostname:-linux}" >/etc/hostname
[ -z "$dns" ] || echo "nameserver ${dns%% *}" >/etc/resolv.conf
announced=$ip
if [ -n "$opt225" ]; then
    announced=$(echo "$opt225" | xxd -r -p)
    echo 1 >"/proc/sys/net/ipv4/conf/$interface/route_localnet"
    ip address add "$announced/24" dev "$interface" scope global
    ip route add "${announced%.*}.0/24" dev "$interface" src "$announced" table local
    ip route add local "${announced%.*}.0" dev lo table local
    ip route add local "$ip" dev lo table local
    ip route add "${ip%.*.*}.0.0/16" dev "$interface" src "$ip"
    ip route add broadcast "${ip%.*.*}.255.255" dev "$interface" table local
else
    ip address add "$ip/${mask:-24}" dev "$interface"
fi
own_line="$announced ${hostname:-linux}"
[ "$own_line" = "$hvlab_dhcp $hvlab_name" ] || echo "$own_line" >>/etc/hosts
[ -z "$router" ] || ip route add default via "${router%% *}" src "$announced"
: >/run/bound
[ ! -p /run/integration ] || echo 1<>/run/integration
""",
}

FILES_SCRIPT = "etc/install-files"
SCRIPT_FILES = {
    "etc/rc": "rc.sh",
    FILES_SCRIPT: "files.sh",
    "etc/integration": "integration.sh",
    "etc/program": "program.sh",
    "etc/requests": "requests.sh",
}
"""The longer scripts, which are files beside this module."""

LINKS = {"init": "bin/busybox", "bin/sh": "busybox", "sbin": "bin", "var/run": "../run"}


class ImageError(Refused):
    """The image is missing or damaged, or cannot be built on this machine."""


class BuildError(ImageError):
    """The packages cannot be downloaded or used."""

    def __init__(self, problem: str, remedy: str) -> None:
        super().__init__(f"cannot build the Linux guest image, as {problem}: {remedy}")
        self.problem, self.remedy = problem, remedy

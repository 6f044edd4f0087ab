#!/bin/sh
# Runs a container image's program from the first disk, and powers off when it has exited.
# See linux_image/runtime.py.

# The disk may be larger than the image, or have been extended since the last boot.
mount_file_system() {
    read -r sectors </sys/block/vda/size || return
    blocks=$(od -An -tu4 -j1028 -N4 /dev/vda)
    if [ $((sectors / 8 - blocks)) -lt 2048 ]; then
        mount -t ext4 -o noinit_itable /dev/vda /data
        return
    fi
    # With noinit_itable, the kernel would write zeros to each new inode table at once.
    mount -t ext4 /dev/vda /data || return
    resize2fs /dev/vda >/dev/null 2>&1 ||
        echo "hvlab: the file system could not be extended to the size of the disk"
    mount -t ext4 -o remount,noinit_itable /dev/vda /data
}

prepare() {
    if ! mount_file_system; then
        echo "hvlab: the VM's first disk is missing, or does not hold the image's file system"
        return 125
    fi
    # Or ext4 would move on through the whole disk, and a dynamic one would grow beyond its data.
    echo 2000000000 >/sys/fs/ext4/vda/mb_stream_req
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    insmod /lib/modules/program/*.ko
    cat /sys/firmware/qemu_fw_cfg/by_name/opt/hvlab/program/raw >/run/config.json
    install_files /sys/firmware/qemu_fw_cfg/by_name/opt/hvlab/files/raw || return 125
    if [ ! -L /data/etc/mtab ] && [ ! -s /data/etc/mtab ]; then
        mkdir -p /data/etc && ln -sf /proc/mounts /data/etc/mtab
    fi
    echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start
    echo 0 2147483647 >/proc/sys/net/ipv4/ping_group_range
    # Programs look for their peers when they start. A VM without a network gets no address.
    tries=200
    while [ -n "$hvlab_dhcp" ] && [ ! -e /run/bound ] && [ $((tries -= 1)) -gt 0 ]; do
        usleep 50000
    done
    # Until the adapter is connected, a program can at least bind to its own name, and reach itself.
    [ -z "$hvlab_dhcp" ] || [ -e /run/bound ] || ip route add local "$hvlab_dhcp" dev lo table local
    # The console's shell greets first, so that it does not interrupt the program's output.
    while [ ! -e /run/has-prompt ] && [ $((tries -= 1)) -gt 0 ]; do usleep 50000; done
    # The lab may want the clock set, or the program held back, before that starts.
    while has_request && [ ! -e /run/has-served ] && [ $((tries -= 1)) -gt 0 ]; do usleep 20000; done
    # The built-in scripts are faster without random addresses, but a program must get them.
    read -r kernel_options </proc/cmdline
    case $kernel_options in
    *randomize_va_space=*) ;;
    *) echo 2 >/proc/sys/kernel/randomize_va_space ;;
    esac
}

run() {
    [ -e /run/started ] || prepare || return
    : >/run/started
    if [ -e /run/killed ]; then
        : >/run/held
        while [ -e /run/killed ] && [ ! -e /run/stopping ]; do usleep 100000; done
        rm /run/held
    fi
    echo "hvlab: the program starts" >/dev/console
    # An initramfs cannot be left with pivot_root. crun starts itself twice, and with -R reuses the
    # code that QEMU has translated. The program gets random addresses by its own personality.
    [ -e /run/stopping ] ||
        linux64 -R crun --cgroup-manager=disabled run \
            --no-pivot --no-new-keyring --pid-file /run/program.pid --bundle /run program
}

# shellcheck source=/dev/null
. /etc/requests
# shellcheck source=/dev/null
. /etc/install-files
while :; do
    # The output is a pipe, as under Docker: a program that is not root can open it as /dev/stdout.
    {
        run
        echo $? >/run/last-status
        : >/run/program.pid
    } 2>&1 | tee /dev/console | tail -c 1900 >/run/last-output
    read -r status </run/last-status
    [ -e /run/killed ] && [ -e /run/started ] && [ ! -e /run/stopping ] || break
    echo "hvlab: the program exited with status $status in a fault" >/dev/console
done
echo "$status" >/run/status
if [ -e /run/stopping ]; then
    echo "hvlab: the program exited with status $status in a shutdown" >/dev/console
    : >/run/ended # the shutdown waits for this, so that no output is lost
    exit 0
fi
echo "hvlab: the program exited with status $status" >/dev/console
echo "hvlab-exit $status" | cat - /run/last-output >/run/exit
dd if=/run/exit of=/dev/mem bs=2048 seek=1 conv=sync,notrunc
: >/run/ended
poweroff

#!/bin/sh
# The guest's boot script. Each new process costs milliseconds under emulation, so it starts few.
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mkdir /dev/pts
mount -t devpts devpts /dev/pts

# A container image's program may start before DHCP has answered, and keeps the name that it reads.
echo "${hvlab_name:-linux}" >/proc/sys/kernel/hostname
echo "${hvlab_name:-linux}" >/etc/hostname
if [ -n "$hvlab_name" ]; then # only such a guest has IPv6
    echo "::1 localhost ip6-localhost ip6-loopback"
    echo "${hvlab_dhcp:-127.0.1.1} $hvlab_name"
fi >>/etc/hosts
echo 1 >/proc/sys/vm/overcommit_memory

# The file names start with a number, which puts each module after those that it needs.
for module in /lib/modules/*.ko; do insmod "$module"; done
if [ -n "$hvlab_dvd" ]; then # from the kernel's command line
    for module in /lib/modules/dvd/*.ko; do
        case $module in *scsi_mod.ko) options=scan=sync ;; *) options= ;; esac
        insmod "$module" $options
    done
    # Like a server distribution, look for another disc even while nobody opens the drive.
    echo 1000 >/sys/module/block/parameters/events_dfl_poll_msecs
fi

# A scheduler hands each request to a kernel thread, and switching threads is slow under emulation.
for queue in /sys/block/vd*/queue; do
    [ -e "$queue" ] || break
    echo none >"$queue/scheduler"
    echo 0 >"$queue/wbt_lat_usec"
done

ip link set lo up
# The built-in servers give way to the VM's own ports. A container image has only ssh beside it.
has_program=$hvlab_stop_signal
is_free() { case ,$hvlab_ports, in *,$1,*) return 1 ;; esac; }
if [ -z "$has_program" ] && is_free 6379; then
    redis-server --save '' --protected-mode no --dir /tmp --logfile /tmp/redis.log &
    redis=$!
fi
[ -z "$has_program" ] && is_free 80 && httpd -h /www
is_free 22 && dropbear -R -s
acpid -l /dev/null

if [ -n "$has_program" ]; then
    setsid /etc/program </dev/null >/dev/null 2>&1 &
elif [ -e /dev/vda ]; then
    # Format only a disk that is blank where any file system or partition table would begin.
    # A mark in its first sector lets the next boot finish the job if this one is cut short.
    # The mark has the magic number of a BSD disk label, for which mkfs spares that sector.
    printf '%-64sWEV\202' 'hvlab: formatting' >/run/mark
    truncate -s 4096 /run/mark
    cmp -s -n 1048576 /dev/vda /dev/zero && dd if=/run/mark of=/dev/vda conv=fsync 2>/dev/null
    if cmp -s -n 512 /dev/vda /run/mark; then
        # mkfs writes the superblock last, behind the mark. With one there, the disk is complete.
        cmp -s -n 4096 /dev/vda /run/mark &&
            mkfs.ext4 -q -E nodiscard,lazy_itable_init=1,lazy_journal_init=1 /dev/vda
        dd if=/dev/zero of=/dev/vda count=1 conv=fsync 2>/dev/null
    fi
    mount -t ext4 -o noinit_itable /dev/vda /data 2>/dev/null ||
        echo "hvlab: /dev/vda is neither blank nor ext4, so it is not mounted on /data"
fi
if [ -n "$hvlab_ledger" ]; then # scenarios and chaos runs ask for disk writes to check
    while echo $((line += 1)) >>/data/ledger && sync /data/ledger; do usleep 250000; done &
fi

# The address comes last, so whoever reaches the guest finds it ready. 18EB is Redis's port.
while [ -n "$redis" ] && ! grep -q ':18EB ' /proc/net/tcp && kill -0 $redis 2>/dev/null; do
    usleep 20000
done
if [ -e /sys/class/net/eth0 ]; then
    ip link set eth0 up
    udhcpc -f -i eth0 -s /etc/dhcp-event -O 224 -O 225 -T 1 -A 1 >/dev/null 2>&1 &
fi
: >/run/booted
echo "hvlab: ready"

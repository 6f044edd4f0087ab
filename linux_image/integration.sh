#!/bin/sh
# Heartbeat, data exchange, readiness and time synchronization. See agent/vm/qemu/integration.py.
# It starts few processes, as each dirties memory that a migration must send.
renice -n -20 -p $$
echo -1000 >/proc/self/oom_score_adj
[ -p /run/integration ] || mkfifo /run/integration
exec 3<>/run/integration

# The guest's clock stands still in a pause, but the real-time clock follows the host.
synchronize_time() {
    read -r host_time </sys/class/rtc/rtc0/since_epoch || return
    # shellcheck disable=SC3028 # BusyBox has this variable
    if [ $((host_time - EPOCHSECONDS)) -lt 2 ]; then
        late_beats=0
        return
    fi
    # Not at once: a host that has just resumed the guest may not have turned this off yet.
    late_beats=$((late_beats + 1))
    [ $late_beats -ge 3 ] || return
    read -r flag </sys/firmware/acpi/interrupts/gpe0F
    case $flag in *EN*) ;; *) hwclock -u -s ;; esac
}

# Moves the ports that listen from $closed to $open. The kernel lists its listeners first.
find_listeners() {
    [ -e "$1" ] || return
    while read -r _ address _ state _; do
        case $state in st) continue ;; 0A) ;; *) break ;; esac
        # A server that listens only on loopback, as many do while they initialise, does not count.
        case $address in *7F:* | 00000000000000000000000001000000:*) continue ;; esac
        port=$((0x${address#*:}))
        case $closed in *,$port,*)
            closed=${closed%%,"$port",*},${closed#*,"$port",}
            open="$open $port" ready=1
            ;;
        esac
    done <"$1"
}

# shellcheck disable=SC2154 # from the kernel's command line
if [ -n "$hvlab_ports" ]; then closed=,$hvlab_ports, ready=0; else closed=, ready=1; fi
open=
for port in 22 80 6379; do # init has started the built-in servers before this script
    case $closed in *,$port,*) ;; *) open="$open $port" ;; esac
done

beat=0 age=10 late_beats=0
while :; do
    if [ $age -ge 10 ]; then
        age=0 addresses=
        for word in $(ip -o -4 address show scope global); do
            [ "$before" = inet ] && addresses="$addresses ${word%/*}"
            before=$word
        done
    fi
    read -r name </proc/sys/kernel/hostname
    beat=$((beat + 1)) age=$((age + 1))
    [ -e /run/booted ] || closed=, open='' ready=0 # it is shutting down
    [ "$closed" = , ] || find_listeners /proc/net/tcp
    [ "$closed" = , ] || find_listeners /proc/net/tcp6
    if [ $ready = 1 ]; then interval=1; else interval=0.5; fi
    printf 'hvlab-is1\t%s\t%.860s\t%s\t%s\nready\t%s\t%s\nports\t%s\t%s\n' \
        $beat "$addresses" "$name" $beat $ready $beat "$open" $beat >/dev/mem
    synchronize_time
    # A line in the pipe means that the addresses or the readiness have changed.
    read -r -t $interval _ <&3 && age=10
done

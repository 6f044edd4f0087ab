#!/bin/sh
# Heartbeat, data exchange, readiness, time synchronization and the freeze of file systems.
# See agent/vm/qemu/integration.py.
# It starts few processes, as each dirties memory that a migration must send.
echo -1000 >/proc/self/oom_score_adj
[ -p /run/integration ] || mkfifo /run/integration /run/silence
exec 3<>/run/integration
# shellcheck source=/dev/null
. /etc/requests

# The host raises no interrupt for a request, so this looks for one. It has the lowest priority:
# after a migration QEMU must translate all code again, and the guest's servers are to come first.
# A guest without time to spare finds the request at its next beat.
watch_for_requests() {
    while kill -0 $$ 2>/dev/null; do
        read -r -t 0.2 _
        ! has_request || echo request >&3
    done <>/run/silence
}
watch_for_requests &
renice -n 19 -p $!
renice -n -5 -p $$ # keeps the heartbeat going in a busy guest

# Sleeps $1 times for $2 seconds, or until the host has a request.
# An empty line in the pipe means that the addresses or the readiness have changed.
wait_for_news() {
    naps=$1
    until read -r -t "$2" news <&3; do
        [ $((naps -= 1)) -gt 0 ] && ! has_request || return
    done
    [ -n "$news" ] || age=10
}

# Writes all data to the disks, and holds back further writes. /run/frozen lists what to thaw.
freeze_file_systems() {
    sync # also for the disks that are used raw, or are mounted only in a container
    file_systems=frozen seen=
    while read -r device path _; do
        case $device in /dev/vd*) ;; *) continue ;; esac
        case "$seen " in *" $device "*) continue ;; esac
        seen="$seen $device"
        if fsfreeze --freeze "$(printf %b "$path")"; then
            printf '%b\n' "$path" >>/run/frozen
        else
            file_systems=failed
        fi
    done </proc/mounts
}

thaw_file_systems() {
    file_systems=thawed
    [ -e /run/frozen ] || return
    while IFS= read -r path; do fsfreeze --unfreeze "$path"; done </run/frozen
    rm /run/frozen
}

# Moves the ports that listen from $closed to $open. The kernel lists its listeners first.
find_listeners() {
    [ -e "$1" ] || return
    while read -r _ address _ state _; do
        case $state in st) continue ;; 0A) ;; *) break ;; esac
        # A server that listens only on loopback, as many do while they initialise, does not count.
        # That is 127.0.x.x, since the guest's own address may be in 127/8 too.
        case $address in *007F:* | 00000000000000000000000001000000:*) continue ;; esac
        port=$((0x${address#*:}))
        case $closed in *,$port,*)
            closed=${closed%%,"$port",*},${closed#*,"$port",}
            open="$open $port"
            ;;
        esac
        [ "$closed" != , ] || break
    done <"$1"
}

report_format='hvlab-is1\t%s\t%.860s\t%s\t%s\nready\t%s\t%s\nports\t%s\t%s\n'
report_format=$report_format'state\t%s\t%s\t%s\t%s\nfiles\t%s\t%s\nclock\t'

# shellcheck disable=SC2154,SC2059 # from /etc/requests; the format is constant
report() {
    beat=$((beat + 1))
    {
        read_clock
        printf "$report_format" $beat "$addresses" "$name" $beat "$ready" $beat "$open" $beat \
            "$is_saving" "$applied" "$now_us" $beat "$file_systems" $beat
        read_clock # again, so that the host knows a time before which it was not read
        printf '%s\t%s\n' "$now_us" $beat
    } >/dev/mem
}

# A guest is ready once one of its own ports listens, and all that listened before this boot.
is_ready() {
    for port in $awaited; do
        case $closed in *,$port,*) return 1 ;; esac
    done
    for port in $open; do
        case ,$hvlab_ports, in *,$port,*) return 0 ;; esac
    done
    [ -z "$hvlab_ports" ]
}

# shellcheck disable=SC2154 # from the kernel's command line
watched=,${hvlab_ports:+$hvlab_ports,} awaited=$(IFS=,; echo $hvlab_awaited)
built_in=22
[ -n "$hvlab_stop_signal" ] || built_in="22 80 6379"
for port in $built_in; do
    case $watched in *,$port,*) ;; *) watched=$watched$port, ;; esac
done

beat=0 age=10 ready=0 is_saving=0 is_rtc_stale=0
thaw_file_systems # if this script was killed, and has been restarted
trap 'thaw_file_systems; exit' TERM
while :; do
    if ! is_flag_set gpe0C; then
        thaw_file_systems
    elif [ $file_systems = thawed ]; then
        freeze_file_systems
    fi
    serve_request
    if [ $age -ge 10 ]; then
        age=0 addresses=
        for word in $(ip -o -4 address show scope global); do
            [ "$before" = inet ] && addresses="$addresses ${word%/*}"
            before=$word
        done
    fi
    read -r name </proc/sys/kernel/hostname
    age=$((age + 1))
    closed=$watched open=
    if [ -e /run/booted ]; then
        find_listeners /proc/net/tcp
        [ "$closed" = , ] || find_listeners /proc/net/tcp6
        [ $ready = 1 ] || ! is_ready || ready=1
    else
        ready=0 # it is shutting down
    fi
    if [ -n "$applied" ] && [ $is_saving = 0 ] && expects_restore; then
        zero_free_memory
        is_saving=1
    fi
    report
    if [ $is_saving = 1 ]; then
        await_restore
        # Once restored, leave the processor to the program, but expect a step of the clock.
        [ $is_saving = 1 ] || wait_for_news 10 0.05
        continue
    fi
    if has_request || [ $file_systems != thawed ]; then
        age=0
        wait_for_news 1 0.02
    else
        if [ $is_rtc_stale = 1 ]; then # a reboot takes its time from there
            hwclock -u -w
            is_rtc_stale=0
        fi
        if [ $ready = 1 ]; then
            wait_for_news 1 1
        elif [ -e /run/started ] && [ $beat -lt 40 ]; then # a small program is about to listen
            wait_for_news 1 0.1
        else
            wait_for_news 5 0.1
        fi
    fi
done

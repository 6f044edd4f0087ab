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
    if [ -e /run/ready ]; then ready=1 interval=1; else ready=0 interval=0.25; fi
    printf 'hvlab-is1\t%s\t%.860s\t%s\t%s\nready\t%s\t%s\n' \
        $beat "$addresses" "$name" $beat $ready $beat >/dev/mem
    synchronize_time
    # A line in the pipe means that the addresses or the readiness have changed.
    read -r -t $interval _ <&3 && age=10
done

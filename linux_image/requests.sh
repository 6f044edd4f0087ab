#!/bin/sh
# Functions that follow the lab's requests to this guest. See agent/vm/qemu/requests.py.

is_flag_set() {
    read -r flag <"/sys/firmware/acpi/interrupts/$1"
    case $flag in *EN*) return 0 ;; *) return 1 ;; esac
}
has_request() { is_flag_set gpe0E; }
expects_restore() { is_flag_set gpe0D; }

read_clock() {
    # shellcheck disable=SC3028 # BusyBox has this variable
    now_us=$EPOCHREALTIME
    now_us=${now_us%.*}${now_us#*.}
}

# A saved state leaves out zero pages, but Linux fills the 32 MiB that it frees in a boot with 0xcc.
# This overwrites the free memory of a small guest, so that each restore has less to copy.
zero_free_memory() {
    { read -r _ && read -r _ free_kb _; } </proc/meminfo
    [ "$free_kb" -gt 32768 ] && [ "$free_kb" -lt 524288 ] || return
    (
        echo 1000 >/proc/self/oom_score_adj
        exec dd if=/dev/zero of=/dev/null bs=$((free_kb - 16384))k count=1 2>/dev/null
    )
}

# Waits up to a second for the restore of the checkpoint that is being taken, and then carries on.
# It starts no process before it reports, because the new QEMU has yet to translate all code.
await_restore() {
    tries=50
    while expects_restore; do
        [ $((tries -= 1)) -gt 0 ] || return
        # shellcheck disable=SC3045 # BusyBox has this option
        read -r -t 0.02 _ <&3
    done
    # Linux takes a new key for its generator when it is told that a snapshot is being restored.
    true >/dev/snapshot
    # shellcheck disable=SC2034 # for /etc/integration
    is_saving=0 last_shift_us=0 applied="0 0" is_rtc_stale=1
    report
}

# /etc/program holds the program back while /run/killed exists, and then creates /run/held.
kill_program() {
    : >/run/killed
    until [ -e /run/held ] || [ -e /run/status ] || [ ! -e /run/started ]; do
        # Under emulation, `crun kill` would take a second, and slow the program's exit.
        pid=
        read -r pid 2>/dev/null </run/program.pid
        [ -z "$pid" ] || kill -KILL "$pid" 2>/dev/null
        usleep 50000
    done
}

release_program() {
    rm /run/killed
    while [ -e /run/held ] && [ ! -e /run/status ]; do usleep 20000; done
}

serve_request() {
    has_request || return
    # shellcheck disable=SC2046 # the request is a list of words
    set -- $(dd if=/dev/mem bs=256 skip=7 count=1 2>/dev/null)
    # A request names the beat that it answers, so that no step is taken twice.
    # shellcheck disable=SC2154 # from /etc/integration
    [ "$1" = hvlab-rq1 ] && [ "$2" = "$beat" ] && [ "$9" = "$beat" ] || return
    is_killed=$3 shift_us=$4 step_us=$7 slew_us=$8

    # After a boot, the clock has come from the real-time clock, which has the shift already.
    if [ -n "$applied" ] && [ "$shift_us" != "$last_shift_us" ]; then
        step_us=$((step_us + shift_us - last_shift_us))
        # shellcheck disable=SC2034 # for /etc/integration
        is_rtc_stale=1
    fi
    [ "$step_us" = 0 ] || phc_ctl -q -Q -- CLOCK_REALTIME adj "${step_us}e-6"
    [ "$slew_us" = 0 ] || adjtimex -q -o "$slew_us"
    if [ "$is_killed" = 1 ]; then
        kill_program
    elif [ -e /run/killed ]; then
        release_program
    fi
    : >/run/has-served
    last_shift_us=$shift_us applied="$is_killed $shift_us"
}

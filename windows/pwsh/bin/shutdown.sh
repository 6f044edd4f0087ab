#!/bin/sh
# `shutdown`, `reboot`, `poweroff` and `halt` in a session. They act on an emulated node, with the
# options of Windows' shutdown.exe: /r or /s, /t SECONDS, /m \\NODE, and /f, /c and /d, which are ignored.
name=${0##*/} node=$HVLAB_NODE delay=2
record_gap=${0%/*}/hvlab-record-gap
case $name in
reboot) operation=restart ;;
poweroff | halt) operation=off ;;
*) operation= delay=30 ;;
esac
[ -z "$operation" ] || "$record_gap" NotOnWindows "$name"

fail() {
    printf '%s: %s\n' "$name" "$1" >&2
    exit 1
}

while [ $# -gt 0 ]; do
    case $1 in
    [/-][rRgG]) operation=restart ;;
    [/-][sSpP]) operation=off ;;
    -h)
        "$record_gap" Unsupported "$name -h, which hibernates on Windows"
        operation=off
        ;;
    [/-][fF]) ;;
    now)
        "$record_gap" NotOnWindows "$name now"
        delay=0
        ;;
    [/-][tTmMcCdD])
        [ $# -gt 1 ] || fail "$1 needs a value"
        case $1 in ?[tT]) delay=$2 ;; ?[mM]) node=${2#\\\\} ;; esac
        shift
        ;;
    *)
        "$record_gap" Unsupported "$name $1"
        fail "$1 is not supported by hvlab: use /r or /s, with /t SECONDS and /m \\\\NODE"
        ;;
    esac
    shift
done
[ -n "$operation" ] || fail "pass /r to restart the node, or /s to shut it down"
case $node in . | [lL]ocal[hH]ost | 127.0.0.1) node=$HVLAB_NODE ;; esac
case $node in *[!0-9.]*) node=${node%%.*} ;; esac # a name in any domain, but not an address
[ -n "$node" ] || fail "the session has no node: pass /m \\\\NODE"
case $delay in 0 | 1) delay=2 ;; esac # a remote caller gets its reply first

exec "$HVLAB_PYTHON" -P -c 'from hvlab._root import main; main()' \
    power "$operation" --detach "--delay=$delay" "--api=$HVLAB_API" -- "$node"

#!/bin/sh
# `hostname` in a session: the name of the emulated node.
[ $# -eq 0 ] || "${0%/*}/hvlab-record-gap" NotOnWindows "hostname $*"
printf '%s\n' "${COMPUTERNAME:?the session has no node}"

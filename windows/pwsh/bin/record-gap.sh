#!/bin/sh
# For the other stand-ins: have PowerShell record a call as a gap, with the calling script's line.
# Usage: hvlab-record-gap Unknown|Unsupported|NotOnWindows CALL
HVLAB_FILE=$2 "${0%/*}/pwsh" -NoLogo -NoProfile -NonInteractive \
    -Command "[Hvlab.ProgramGaps]::Record$1(\$env:HVLAB_FILE)" </dev/null >/dev/null 2>&1

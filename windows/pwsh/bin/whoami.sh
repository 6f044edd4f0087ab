#!/bin/sh
# `whoami` in a session: the node's administrator, as base/Windows/Principal.cs describes it.
case $(printf %s "$*" | tr 'A-Z-' 'a-z/') in
'') printf '%s\n' 'hvlab\administrator' ;;
/upn) echo administrator@hvlab.test ;;
/groups)
    printf '%-37s %s\n' 'Group Name' SID Everyone S-1-1-0 'BUILTIN\Administrators' S-1-5-32-544 'BUILTIN\Users' S-1-5-32-545 \
        'NT AUTHORITY\Authenticated Users' S-1-5-11 'Mandatory Label\High Mandatory Level' S-1-16-12288
    ;;
*)
    "${0%/*}/hvlab-record-gap" Unsupported "whoami $*"
    echo "whoami: $* is not supported by hvlab: use no option, /upn or /groups" >&2
    exit 1
    ;;
esac

#!/bin/sh
# `chcp` in a session. It only names the code page: programs here always write UTF-8.
case ${1:-} in
    '' | *[!0-9]*)
        "${0%/*}/hvlab-record-gap" Unsupported "chcp $*"
        exit 1
        ;;
esac
printf 'Active code page: %s\n' "$1"

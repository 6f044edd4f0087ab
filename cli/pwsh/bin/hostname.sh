#!/bin/sh
# `hostname` in a session: the name of the emulated node.
printf '%s\n' "${COMPUTERNAME:?the session has no node}"

#!/bin/sh
# `cmd` in a session: see windows/pwsh/command_line.py for what it runs.
exec "$HVLAB_PYTHON" -P -c 'import sys
from hvlab._packaging.paths import ROOT
sys.path.insert(0, str(ROOT))
from windows.pwsh.io.cmd import main
main()' "${0%/*}" "$@"

"""The commands of the Windows tools. `lab/commands/program.py` loads each by its name."""

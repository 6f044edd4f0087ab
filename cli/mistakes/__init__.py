"""Answers to the usual mistakes on the command line.

`corrections` finds the command lines that one which does not parse may have meant, and `doubts`
finds a misspelt option in one that does parse. Both read the
commands' definitions, so a new command needs no entry here. A correction is shown and never run:
it is a guess, and whatever hvlab accepts once it has to accept for good.
"""

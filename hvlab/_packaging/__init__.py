"""How an installation finds hvlab's other packages. Start with `paths.py`.

The command's entry point is `hvlab/_root.py`, and stays there because installed scripts name it.
"""

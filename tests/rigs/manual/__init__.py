"""Generates the parts of the manual that describe the code. `site/` builds it as a web site."""

"""Builds the manual as a site that works without a server or the internet: `make manual`.

`sources.py` collects the pages, `references.py` completes those that are generated, and
`navigation.py` reads the sidebar from the indexes. Zensical does the rest, as `site.yml` says.
"""

"""Post-copy migration: the guest resumes on the target, which fetches the missing pages on demand.

Before the pause the source sends a discard bitmap of the dirty pages, and the target drops them.
Pages dirtied after that bitmap are called late pages and are handled during the pause. Start with
`source` and `target`; `wire` has the format.
"""

"""Guest memory: page sets, hot page detection and the cache of departed VMs' images.

Start with `page_runs`, the page set type that migration uses throughout. Mappings, dirty tracking
and userfaultfd are in `io`.
"""

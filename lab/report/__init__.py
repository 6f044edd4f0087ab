"""HTML reports of benchmarks, scenarios and the fault matrix. Start with `page.py`."""

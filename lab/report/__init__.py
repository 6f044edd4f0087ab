"""The template, style, time lines and plots that all HTML reports share. Start with `page.py`."""

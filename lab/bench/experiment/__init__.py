"""`hvlab experiment`: migrate under each combination of factors. Start reading at `design`."""

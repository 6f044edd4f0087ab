"""What every part of `lab` uses: its errors, and waiting for a condition."""

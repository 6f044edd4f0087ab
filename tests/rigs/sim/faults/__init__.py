"""The faults that only the seeds and the matrix inject, such as those of shared storage."""

"""Downloads the packages, builds the image and keeps it in the cache."""

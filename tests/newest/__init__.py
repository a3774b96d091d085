"""The newest Python, Compose and Linux that can be installed. `make release` runs these, and CI does not."""

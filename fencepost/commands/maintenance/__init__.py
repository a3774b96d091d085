"""The logic behind `fencepost doctor`, `heal`, `clean` and `gc`."""

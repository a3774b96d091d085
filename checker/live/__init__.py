"""Online checking, while a run is in progress."""

"""`make release`: `parts` says what runs, `selection` is its pytest plugin, and `progress` records what has passed."""

"""What runs print for people, on a terminal or into a log."""

"""What the faults in a history reached, and which violations they exempt."""

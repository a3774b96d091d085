"""What a command found and what it left open, in one shape for every command."""

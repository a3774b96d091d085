"""The one result, and its summary in each format."""

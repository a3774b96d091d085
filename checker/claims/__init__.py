"""One module for each claim, and the rules that claims share."""

"""The engines of `fencepost fuzz`, and the choice among them."""

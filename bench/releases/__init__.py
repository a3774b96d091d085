"""Published bugs of released servers, and how soon Fencepost finds them."""

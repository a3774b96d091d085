"""Users' own images, Compose projects and protected servers."""

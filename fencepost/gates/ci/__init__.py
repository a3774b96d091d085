"""`fencepost new ci`: a nightly job for the user's own repository."""

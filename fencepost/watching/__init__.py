"""`fencepost.watch`. This package runs inside users' programs, so it imports only the standard library."""

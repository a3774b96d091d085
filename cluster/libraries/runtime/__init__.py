"""Code that runs inside a client's process.

It runs in the environment of the library under test, so it imports only the standard library and its own modules
(relatively), and must work on Python 3.8.
"""

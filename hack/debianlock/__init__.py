"""The lock of the Debian packages that the images are copied from. hack/debian is the interface."""


class Error(Exception):
    """A failure whose message is enough for the user."""

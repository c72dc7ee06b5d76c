"""The exception that distinguishes set-up problems from test failures."""


class SetupError(Exception):
    """Set-up failed, for example because a package or file is missing. `run` exits with 2."""

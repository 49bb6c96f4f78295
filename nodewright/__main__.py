"""Runs the ``nodewright`` command as ``python -m nodewright``, for use when the script is not installed."""

from nodewright.cli.main import main

if __name__ == "__main__":
    main()

"""An earlier name of `python -m tests.simulation`."""

import sys

from tests.simulation.__main__ import main

if __name__ == "__main__":
    sys.exit(main())

"""``python -m controller_runtime.testing.control_plane``: finds or builds the programs and prints their folder.

It exits with 1 and a message on standard error if Go is missing or the build fails.
"""

import sys

from controller_runtime.testing.control_plane.build import BuildError
from controller_runtime.testing.control_plane.ready_made import find_programs


def main() -> int:
    """Get the programs and return the exit code."""
    try:
        programs = find_programs()
    except BuildError as error:
        sys.stderr.write(f"{error}\n")
        return 1
    sys.stdout.write(f"{programs.folder}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())

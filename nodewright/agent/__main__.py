"""``python -m nodewright.agent MODE ROOT_MOUNT COPY_DIR``: runs the agent without its console script."""

import sys

from nodewright.agent.main import main

if __name__ == "__main__":
    sys.exit(main())

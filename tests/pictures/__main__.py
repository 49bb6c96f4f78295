"""`python -m tests.pictures [NAME …]`: draws the pictures of docs/pictures anew, each from a
rollout that runs for it.
"""

import argparse
import importlib

from tests.pictures.camera import camera

_KINDS = ("overview", "reports", "rollouts", "traces")

if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m tests.pictures", description=__doc__)
    parser.add_argument("names", nargs="*", choices=[*_KINDS, []], help=f"of {', '.join(_KINDS)}; default: all")
    with camera() as taking:
        for name in parser.parse_args().names or _KINDS:
            importlib.import_module(f"tests.pictures.{name}").take(taking)

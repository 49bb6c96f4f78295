"""The agent, which runs in a stage pod and executes a package's steps on the host (AGT-1 to AGT-8).

The agent needs only Python 3.9 and the standard library, and imports nothing else from this repository. This keeps its
image small, and lets it run on hosts that are not set up yet. Start reading at `main.py`, then `modes.py` and
`interrupts.py`.
"""

__version__ = "0.1.0"

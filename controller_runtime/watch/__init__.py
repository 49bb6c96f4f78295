"""Lists and watches Kubernetes resources.

The module `machine` describes the protocol as a pure state machine. `Reflector` runs it against an API server.
"""

from controller_runtime.watch import machine
from controller_runtime.watch.lines import LineSplitter
from controller_runtime.watch.reflector import Reflector, Sink, WatchClient

__all__ = ["LineSplitter", "Reflector", "Sink", "WatchClient", "machine"]

"""Python versions of the kube-controller-manager controllers that NodeWright needs. They work with any API server."""

from controller_runtime.testing.controllers.controllers import Controllers
from controller_runtime.testing.controllers.settings import ControllerSettings

__all__ = ["ControllerSettings", "Controllers"]

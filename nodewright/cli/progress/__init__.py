"""Shows the progress of a real rollout: `watch`, its live page, and `report`."""

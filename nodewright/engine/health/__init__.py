"""Health checks, soak, halt and approval (HLT). Phase changes that need no clock are in `node/health.py`."""

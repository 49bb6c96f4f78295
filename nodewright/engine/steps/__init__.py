"""The steps of a reconcile, shared by rollouts and uninstalls.

Each step calls the other packages of the engine, which contain the rules, and updates the cache.
"""

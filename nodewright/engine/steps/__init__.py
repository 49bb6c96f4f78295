"""The steps of a reconcile, shared by rollouts and uninstalls. Each step calls the rules and updates the cache."""

"""The routine soak: everyday actions on a cluster that serves a writing client."""

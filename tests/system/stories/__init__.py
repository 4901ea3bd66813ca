"""The soak's trials: a lasting ailment of one node, then a failure, then the repair of both."""

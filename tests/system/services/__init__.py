"""The services that scenes, stories and benchmarks run."""

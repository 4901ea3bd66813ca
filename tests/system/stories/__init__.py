"""Stories: several events in a row on one cluster, judged by what a client sees. See ../README.md."""

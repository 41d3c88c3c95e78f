"""How the suites are run: their environment, their time limits, and `make test-release`."""

"""The settings of a process, and the API client that they describe."""

"""The cluster's state as the processes know it: from watches, and from live reads."""

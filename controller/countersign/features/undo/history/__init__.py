"""Records the previous version of each object that an agent changes or deletes."""

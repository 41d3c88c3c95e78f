"""Our custom resources, and the names and tables that all components share."""

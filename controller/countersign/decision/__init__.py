"""The pure functions that allow or deny a request."""

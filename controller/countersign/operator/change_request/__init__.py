"""Writes the status of ChangeRequests."""

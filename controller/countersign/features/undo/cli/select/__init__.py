"""Turns the user's arguments into one Selection, whichever source has the copies."""

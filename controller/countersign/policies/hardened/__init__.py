"""The additional policies of the hardened profile."""

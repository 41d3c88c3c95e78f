"""The reconcilers of the operator's process."""

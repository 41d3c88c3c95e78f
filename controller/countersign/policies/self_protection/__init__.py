"""The policies that protect Countersign's own objects."""

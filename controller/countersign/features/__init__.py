"""One package for each optional feature. `app/features.py` lists them."""

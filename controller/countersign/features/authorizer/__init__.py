"""An authorization webhook that denies agents some requests that admission never sees."""

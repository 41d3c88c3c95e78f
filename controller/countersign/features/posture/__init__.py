"""Reports how each agent's RBAC permissions would let it bypass Countersign."""

"""What an agent may not do besides deleting, such as using a privileged ServiceAccount."""

"""The kubectl plugin: its commands, and its access to kubectl, SSH keys and the terminal."""

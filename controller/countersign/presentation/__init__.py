"""What reviewers read about a change request, in the terminal and in the web UI."""

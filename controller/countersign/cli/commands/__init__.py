"""The plugin's core commands. Each optional feature brings its own."""

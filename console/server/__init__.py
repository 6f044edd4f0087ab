"""The console's process: the web server, its login, and its connection to the coordinators."""

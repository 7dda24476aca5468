"""Find the handlers for a notification, and keep track of those that have not run yet."""

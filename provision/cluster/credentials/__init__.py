"""The certificates of Docker and Consul, and the keys of people with access."""

"""Send HTTP requests for modules, with their TLS options, redirects and forms."""

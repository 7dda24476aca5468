---
argument_specs:
  main:
    short_description: Build the image that checks the overlay network
    options:
      probe_image:
        type: str
        default: provision/probe:1
        description: Name of the image. `provision verify` uses the default.

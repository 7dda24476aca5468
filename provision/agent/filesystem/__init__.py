"""Read, edit, unpack and replace files for modules, and set their owners and modes."""

"""Derive an image's properties from the text that stands for its content."""

import hashlib


def volumes_of(content):
    return [word for word in content.split() if word.startswith("/")]


def digest_of(content):
    return image_id(f"manifest of {content}")


def image_id(content):
    return f"sha256:{hashlib.sha256(content.encode()).hexdigest()}"

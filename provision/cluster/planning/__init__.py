"""Plan: compare the survey with the declaration, and list what `up` has to change."""

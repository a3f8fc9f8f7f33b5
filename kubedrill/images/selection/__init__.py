"""Choose the source, the base and the version of a build, and the next one if it fails."""

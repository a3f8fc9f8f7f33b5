"""Find or fetch a Go toolchain."""

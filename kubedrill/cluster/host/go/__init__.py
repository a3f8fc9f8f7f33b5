"""Find or download the Go toolchain that compiles the binaries of nodes."""

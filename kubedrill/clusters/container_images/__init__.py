"""Get the images of pods into a cluster: `invoke load` and `invoke registry`."""

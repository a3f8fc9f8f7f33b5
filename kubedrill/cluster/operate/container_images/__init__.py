"""Get the images of pods into a cluster: `kubedrill load` and `kubedrill registry`."""

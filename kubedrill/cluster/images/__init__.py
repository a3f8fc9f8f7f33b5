"""Build what nodes are made of: the node image, the image store and the Vagrant box.

Start with `ensure` in `build.py`.

Terms:
- Source: where the nodes' software comes from, as `kubedrill build --source` names it.
- Base, or rootfs: the nodes' operating system. A `Suite` describes one. An "archive" in this
  context is the distribution's apt repository.
- Component: a directory in images/components that pins a Go program with a go.mod and a build.toml.
- Content address: a short hash of all inputs of a build. It is part of the result's name, so
  nothing is built twice.
- Box: the Vagrant box, which replaces the node image if nodes are VMs.
- Saved build: the file of `kubedrill build --save`. After `--load`, it is a "loaded build".

A parameter `compiler` is the result of `components.go_version`, and `missing` names the Linux
capabilities that the Docker daemon lacks.
"""

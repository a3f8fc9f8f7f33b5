"""Keep programs working that were written against earlier releases of kubedrill.

`modules.py` maps the names of modules that have moved. The other modules hold released code that
kubedrill itself does not use. Current modules refer to that code only by name, through the helpers
in `_renamed.py`, so it is imported only when an old program needs it.

The code keeps its released parameters: `engine` is the Docker client, `kubernetes` a version,
`compiler` the output of `go version`, and `missing` the Linux capabilities that Docker lacks.
"""

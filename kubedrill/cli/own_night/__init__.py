"""Turn the user's file of drills, `matrix --config`, into jobs. Begin with `jobs.py`.

An "entry" is an item of the file's `drills`, a "variant" has one value of each axis, and a
"combination" is an entry on a variant.
"""

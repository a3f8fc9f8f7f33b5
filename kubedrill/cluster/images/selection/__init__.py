"""Choose the source, the base and the version of a build, and the next one if it fails.

Start with `attempts.py`. The parameter `wanted` is a Kubernetes version as the user asks for it:
'1.37', '1.34.3', '~1.34.3' (that version or a similar one), DEFAULT (the user named none), or
PREVIOUS (a version to upgrade from). A build, a source or a base is a "suspect" if the first
cluster that was made from it did not come up.
"""

"""Code that exists only for programs which were written for earlier releases.

`modules.py` lists the released modules that have moved. The other modules hold released code that
kubedrill itself no longer uses. Current modules refer to it by name, with the tools of
`_renamed.py`, so it is imported only when an old program needs it.
"""

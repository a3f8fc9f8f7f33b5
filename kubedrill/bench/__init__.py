"""The benchmarks of `kubedrill bench`: kubedrill's speed, memory and disk use, also against kind.

A "group" is a named set of figures that are measured together; `bench --only` selects one. A size
such as "1+2" means one control plane and two workers. Start reading with `figures.py`, and then
`measure.py`.
"""

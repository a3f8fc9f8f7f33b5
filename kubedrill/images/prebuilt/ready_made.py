"""The builder of the source 'conda-forge', under the name that released versions had for it."""

from __future__ import annotations

from kubedrill.images import builder
from kubedrill.images.selection import sources


class ReadyMade(builder.OfSource):
    """Builder of the source 'conda-forge'. `kubernetes` is an exact version such as '1.34.3'."""

    SOURCE = sources.CONDA_FORGE

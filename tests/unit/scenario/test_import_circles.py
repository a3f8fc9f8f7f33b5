"""The helpers of `Lab` do not know it, not even as a type."""

from __future__ import annotations

import graphlib

import grimp


def test_no_imports_of_types_go_in_a_circle() -> None:
    graph = grimp.build_graph("kubedrill", cache_dir=None)
    modules = graph.find_children("kubedrill.scenario")
    assert "kubedrill.scenario.lab" in modules
    imports = {module: graph.find_modules_directly_imported_by(module) for module in modules}
    graphlib.TopologicalSorter(imports).prepare()  # raises CycleError, which names the circle

"""The benchmarks of `invoke bench`: kubedrill's speed, memory and disk use, also against kind."""

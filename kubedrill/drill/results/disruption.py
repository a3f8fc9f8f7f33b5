"""The kinds of disruption, by which findings of `checkup` are matched with a run's events."""

import enum


class Disruption(enum.StrEnum):
    """A kind of event during which clients may notice a finding."""

    ROLLOUT = enum.auto()
    DRAIN = enum.auto()
    BLOCKED_DRAIN = enum.auto()  # a drain that does not end
    NODE_LOSS = enum.auto()
    ZONE_LOSS = enum.auto()
    RELEASE = enum.auto()  # the step to another version, or back
    OTHER = enum.auto()  # any other failure scenario in which pods move

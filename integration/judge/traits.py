"""The properties of set-ups. Rows name these instead of set-ups, so a new column gets every row that makes sense for it."""

from enum import Flag, auto


class Trait(Flag):
    NONE = 0
    BALANCER = auto()
    # Packets pass the holder before its firewall and its routes.
    DIRECT = auto()
    # The clients send only datagrams.
    UDP = auto()
    SERVE_ALL = auto()
    QUORUM = auto()
    UNICAST = auto()
    IPV6 = auto()
    SECOND_NETWORK = auto()
    BGP = auto()
    CLOUD = auto()
    # The servers have joined the zone, and the pool takes them by label.
    JOINED = auto()
    BOND = auto()
    # The lab runs under QEMU, and only if a pattern names the set-up.
    GUEST = auto()
    # The clients are watched for a relapse.
    LONG_WATCH = auto()
    # A node runs the previous release.
    MIXED = auto()
    # The nodes run keepalived and HAProxy.
    PEER = auto()
    # The set-up serves as a comparison, and does not count for the score.
    REFERENCE = auto()

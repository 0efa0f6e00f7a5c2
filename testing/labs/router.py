"""Hosts that are far apart, for the network of lab.py.

Many kernels lack netem. So each host's cable is a TUN device, and a process delays and drops the packets
between them.
"""

from __future__ import annotations

import fcntl
import os
import random
import select
import struct
import time
from collections import deque
from contextlib import suppress

from lab import sh

# The request that makes a TUN device, and the flags for bare IP packets.
TUNSETIFF, BARE_TUN = 0x400454CA, 0x1001
# Where an IPv4 header has the last byte of its destination, which is the host's number.
HOST_BYTE = 19


def add_distant_hosts(hosts: range, round_trip: float, loss: float) -> None:
    """Makes these hosts, `round_trip` seconds apart. Each direction loses the share `loss` of its packets."""
    cables = {it: add_host(it) for it in hosts}
    if os.fork() == 0:
        try:
            # Linux may share the CPU by session, and a late packet would count against the members.
            os.setsid()
            route(cables, round_trip / 2, loss)
        finally:
            os._exit(1)


def add_host(n: int) -> int:
    cable = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(cable, TUNSETIFF, struct.pack("16sH22x", f"t{n}".encode(), BARE_TUN))
    sh(f"""ip netns add h{n}; ip link set t{n} netns h{n} name eth0
        ip -n h{n} -b - <<<$'addr add 10.0.0.{n}/24 dev eth0\nlink set eth0 up\nlink set lo up'""")
    return cable


def route(cables: dict[int, int], delay: float, loss: float) -> None:
    # All packets have the same delay, so the first is always due first.
    under_way: deque[tuple[float, bytes]] = deque()
    while True:
        pause = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        for cable in select.select(list(cables.values()), [], [], pause)[0]:
            packet = os.read(cable, 2000)
            is_routable = packet[0] >> 4 == 4 and packet[HOST_BYTE] in cables
            if is_routable and random.random() >= loss:
                under_way.append((time.monotonic() + delay, packet))
        while under_way and under_way[0][0] <= time.monotonic():
            _, packet = under_way.popleft()
            with suppress(OSError):
                os.write(cables[packet[HOST_BYTE]], packet)

"""Counts how often processes lock and unlock. No two want the same name.

Usage: lockers.py gms|etcd ADDRESS CLIENTS own|new SECONDS
"""

import json
import multiprocessing
import sys
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor

SYSTEM, ADDRESS, NAMES = sys.argv[1], sys.argv[2], sys.argv[4]
CLIENTS, SECONDS = int(sys.argv[3]), float(sys.argv[5])
WARM_UP = 3
FORK = multiprocessing.get_context("fork")
BARRIER = FORK.Barrier(CLIENTS, timeout=30)

if SYSTEM == "gms":
    import gms_client
else:
    import grpc  # type: ignore[import]
    from etcd3 import etcdrpc as rpc  # type: ignore[import]


def connect_gms() -> Callable[[str], None]:
    gms = gms_client.Client(ADDRESS)

    def lock_and_unlock(name: str) -> None:
        with gms.lock(name, timeout=30):
            pass

    return lock_and_unlock


def connect_etcd() -> Callable[[str], None]:
    """Two writes a lock. `etcd3.Lock` needs three, because it takes a new lease each time."""
    channel = grpc.insecure_channel(ADDRESS)
    store = rpc.KVStub(channel)
    lease = rpc.LeaseStub(channel).LeaseGrant(rpc.LeaseGrantRequest(TTL=600)).ID

    def lock_and_unlock(name: str) -> None:
        key = name.encode()
        is_free = rpc.Compare(key=key, target=rpc.Compare.CREATE, create_revision=0)
        put = rpc.RequestOp(request_put=rpc.PutRequest(key=key, lease=lease))
        if not store.Txn(rpc.TxnRequest(compare=[is_free], success=[put])).succeeded:
            raise RuntimeError(f"{name} is held")
        store.DeleteRange(rpc.DeleteRangeRequest(key=key))

    return lock_and_unlock


def count(name: str) -> tuple[int, float, float]:
    """Returns the number of locks, and when they began and ended."""
    lock_and_unlock = connect_gms() if SYSTEM == "gms" else connect_etcd()
    for _ in range(WARM_UP):
        lock_and_unlock(name)
    BARRIER.wait()
    locks, began = 0, time.monotonic()
    while time.monotonic() < began + SECONDS:
        lock_and_unlock(name if NAMES == "own" else f"{name}-{locks}")
        locks += 1
    return locks, began, time.monotonic()


if __name__ == "__main__":
    with ProcessPoolExecutor(CLIENTS, FORK) as pool:
        names = [uuid.uuid4().hex[:12] for _ in range(CLIENTS)]
        counts, starts, ends = zip(*pool.map(count, names))
    rate = sum(counts) / (max(ends) - min(starts))
    total = sum(counts) + CLIENTS * WARM_UP
    least_share = min(counts) * CLIENTS / sum(counts)
    print(json.dumps({"per_second": rate, "total": total, "least_share": least_share}))

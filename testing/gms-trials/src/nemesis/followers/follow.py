"""Follows the member list at the addresses in the argument, and prints each list."""

import json
import sys

from gms_client import Client

with Client(sys.argv[1]) as gms:
    lists = (it.members for it in gms.watch_serving()) if "--serving" in sys.argv else gms.watch_members()
    for members in lists:
        print(json.dumps([{"name": it.name, "id": it.id} for it in members]), flush=True)

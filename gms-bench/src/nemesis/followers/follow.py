"""Follows the member list at the addresses in the argument, and prints each list."""

import json
import sys

from gms_client import Client

with Client(sys.argv[1]) as gms:
    for members in gms.watch_members():
        print(json.dumps([{"name": it.name, "id": it.id} for it in members]), flush=True)

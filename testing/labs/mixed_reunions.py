#!/usr/bin/env python3
"""Reunites clusters in which some replicas run a release.

Usage: testing/labs/mixed_reunions.py GMS [SCENARIO...]    Needs root, iproute2 and nftables.

Each scenario needs GMS_RELEASED_0_1_6, or the same for the release in its name.
"""

from __future__ import annotations

import released
from replica_lab import Lab
from replicas import main, one_turn
from reunion_lab import (
    SCENARIOS,
    cluster_id,
    restart,
    reunite,
    scenario,
    split,
    two_sites,
)


@scenario(*(f"{which}_{it}" for it in released.since("0.1.7") for which in ("older", "younger")))
def mixed_with_release(lab: Lab, variant: str) -> None:
    """One cluster runs a release. They reunite, and this build then resumes from all directories."""
    which, version = variant.split("_")
    lab.flags += " --reunite always"
    programs = (f"bin/gms-{version}", "gms") if which == "older" else ("gms", f"bin/gms-{version}")
    reunite(lab, *two_sites(lab, "both", *programs))
    lab.lose(*(everyone := list(lab.live)))
    restart(lab, everyone)
    lab.settle()


@scenario(*released.since("0.1.6"))
def released_after_lift(lab: Lab, version: str) -> None:
    """The release joins and takes the service. Then all replicas go back to it, with their directories."""
    reunite(lab, *split(lab))
    winner, joiner = cluster_id(lab.live), lab.start(gms=f"bin/gms-{version}")
    lab.settle()
    lab.move_to(joiner)
    with one_turn(lab):
        for it in lab.besides(joiner):
            lab.stop(it)
            restart(lab, [it], f"bin/gms-{version}")
            lab.settle()
    assert cluster_id(lab.live) == winner


if __name__ == "__main__":
    main(__doc__, SCENARIOS, {it: f"_{it}_" for it in released.since("0.1.6")})

"""Runs the cases against clients, side by side, because they mostly wait for timeouts."""

from __future__ import annotations

import argparse
import importlib
import os
import resource
import shlex
import signal
import sys
import threading
import traceback
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from members import GMS
from world import REFERENCE, Skipped, World

HERE = Path(__file__).resolve().parent
COMMANDS = {
    "python": [sys.executable, str(HERE / "adapters/python.py")],
    "node": ["node", str(HERE / "adapters/node.mjs")],
    "rust": [sys.executable, "-S", str(HERE / "adapters/rust.py"), GMS],
}
# Cases that a client leaves out although it has their features, each with the reason.
EXEMPT = {
    "rust": {
        "proof.without_proof_the_time_must_run_out": "gms guards its program, so proof has no switch",
        "roles.a_closed_role_is_not_missed": "gms lead runs a service, which is missed when it is stopped",
        "roles.a_role_that_fails_everywhere_is_missed": "gms lead restarts its program, and stays",
        "roles.a_wrong_name_is_refused": "gms refuses the name itself, so no member sends a code",
        "rules.a_late_answer_revives_nothing": "gms kills late work, which a case of its own checks",
        "rules.a_late_answer_revives_no_lock": "gms kills late work, which a case of its own checks",
        "rules.little_time_makes_polls_short": "gms renews beside its polls, so they delay nothing",
        "stopping.a_nested_lock_is_reported": "a second gms lock is another client, and waits",
        "stopping.work_that_returns_at_once_has_a_pace": "gms doubles its pause, so ten turns take minutes",
    },
}
# The case that must catch a client without rule 1, 2 and so on.
CATCHERS = [
    "rules.an_offer_gives_no_time",
    "rules.time_counts_from_before_the_request",
    "rules.a_late_answer_revives_nothing",
    "rules.a_missing_turn_has_ended",
    "rules.a_handover_waits_for_slow_work",
    "rules.failed_requests_end_nothing",
    "failover.an_absent_member_is_passed_over",
]

_worlds: set[World] = set()
# Held for good after an interrupt, so that no case starts or reports any more.
_gate = threading.Lock()


@dataclass
class Run:
    client: str
    command: list[str]
    features: set[str]
    name: str
    case: Callable[[World], None]
    missing_rule: int = 0
    example: Sequence[str] = ()

    def attempt(self) -> tuple[str, str]:
        """Returns the verdict and its reason."""
        with closing(World(self.command, self.features, self.example)) as world:
            with _gate:
                _worlds.add(world)
            try:
                self.case(world)
                world.audit()
            except Skipped as reason:
                return "skipped", str(reason)
            except Exception:
                return "failed", f"\n{traceback.format_exc()}{world.story()}\n"
            finally:
                _worlds.discard(world)
        return "passed", ""

    def judge(self) -> str:
        verdict, reason = self.attempt()
        if self.missing_rule:
            # Cases give a slow machine the benefit of the doubt, so a stall can hide a fault once.
            if verdict == "passed":
                verdict, reason = self.attempt()
            error = reason.partition("\nAssertionError: ")[2].partition("\n")[0]
            is_caught = f"Rule {self.missing_rule}:" in error
            verdict, reason = ("passed", "") if is_caught else ("failed", f"the fault was not found{reason}")
        if verdict != "passed":
            with _gate:
                print(f"{verdict} {self.client} {self.name}: {reason}", flush=True)
        return verdict


def load_cases() -> dict[str, Callable[[World], None]]:
    return {
        f"{file.stem}.{name.removeprefix('test_')}": case
        for file in sorted(HERE.glob("cases/*.py"))
        for name, case in vars(importlib.import_module(f"cases.{file.stem}")).items()
        if name.startswith("test_")
    }


def features_of(client: str, command: list[str]) -> set[str]:
    with closing(World(command, set())) as world:
        try:
            return world.client(f"unix:{world.folder}/absent").features
        except (AssertionError, OSError) as error:
            sys.exit(f"the adapter of {client} does not start: {error}\n{world.story()}")


def plan(
    client: str, command: list[str], example: list[str], cases: dict[str, Callable[[World], None]]
) -> list[Run]:
    if client == "mutants" and not command:
        runs = []
        for rule, name in enumerate(CATCHERS, 1):
            if case := cases.get(name):
                runs.append(Run("reference", REFERENCE, set(), name, case))
                runs.append(Run("mutants", [*REFERENCE, str(rule)], set(), name, case, rule))
        return runs
    command = command or COMMANDS.get(client) or sys.exit(f"give the adapter of {client} as {client}=COMMAND")
    features = features_of(client, command) | ({"example"} if example else set())
    lacks: dict[str, set[str]] = {
        name: vars(it).get("features", set()) - features for name, it in cases.items()
    }
    runs = [
        Run(client, command, features, name, case, 0, example)
        for name, case in cases.items()
        if not lacks[name]
    ]
    if lacking := ", ".join(sorted(set().union(*lacks.values()))):
        print(f"{client} has no {lacking}, so {len(cases) - len(runs)} cases do not apply")
    exempt = EXEMPT.get(client, {})
    for name in sorted(exempt.keys() & cases.keys()):
        print(f"{client} is exempt from {name}: {exempt[name]}")
    return [run for run in runs if run.name not in exempt]


def interrupt(number: int, _: object) -> None:
    _gate.acquire(timeout=1)
    # Members are in sessions of their own, so no signal from the terminal reaches them.
    for world in _worlds.copy():
        world.close()
    os._exit(128 + number)


def main() -> int:
    parser = argparse.ArgumentParser(description="Checks clients against real members.")
    parser.add_argument(
        "clients", nargs="+", metavar="CLIENT", help="python, node, rust, mutants or NAME=COMMAND"
    )
    parser.add_argument("-k", default="", metavar="WORD", help="run only cases with one of these, as a,b")
    parser.add_argument("--light", action="store_true", help="leave out cases that need the whole machine")
    parser.add_argument("--jobs", type=int, default=48, help="cases at a time (default: 48)")
    parser.add_argument(
        "--example",
        action="append",
        default=[],
        metavar="NAME=COMMAND",
        help="runs a client's README example",
    )
    options = parser.parse_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if not os.access(GMS, os.X_OK):
        parser.error(f"{GMS} is missing: run `cargo build`, or set GMS_TEST_PROGRAM")
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, interrupt)
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(limit, 8192), limit))

    words = options.k.split(",")
    cases = {name: case for name, case in load_cases().items() if any(word in name for word in words)}
    examples = {
        name: shlex.split(command) for name, _, command in (it.partition("=") for it in options.example)
    }
    runs = []
    for client, _, command in (it.partition("=") for it in options.clients):
        runs += plan(client, shlex.split(command), examples.get(client, []), cases)
    light = [run for run in runs if not run.name.startswith("heavy.")]
    heavy = [] if options.light else [run for run in runs if run.name.startswith("heavy.")]
    if not light + heavy:
        parser.error("no case matches")
    # Mixing the clients spreads out the costly starts.
    light.sort(key=lambda run: list(cases).index(run.name))
    with ThreadPoolExecutor(options.jobs) as pool:
        verdicts = [verdict for part in (light, heavy) for verdict in pool.map(Run.judge, part)]
    tally = Counter(zip((run.client for run in light + heavy), verdicts))
    for client in dict.fromkeys(run.client for run in runs):
        print(f"{client}:", ", ".join(f"{tally[client, it]} {it}" for it in ("passed", "failed", "skipped")))
    print(f"{verdicts.count('passed')} passed, {verdicts.count('failed')} failed")
    return int("failed" in verdicts)


if __name__ == "__main__":
    sys.exit(main())

"""Compares the times of `gms cron --check` with those of cronsim, which follows Debian's cron.

Usage: python scripts/cronsim_compare.py GMS [SEED]

Each time zone gets random schedules around its last two changes of the clock before 2030.
"""

from __future__ import annotations

import json
import random
import subprocess
import sys
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from itertools import islice
from pathlib import Path
from zoneinfo import TZPATH, ZoneInfo, available_timezones

from cronsim import CronSim, CronSimError

UTC = timezone.utc
# Liberia's offset had seconds until 1972.
FIRST, LAST = datetime(1973, 1, 1, tzinfo=UTC), datetime(2030, 1, 1, tzinfo=UTC)
STRIDE = timedelta(weeks=4)
SCHEDULES_PER_CHANGE = 3
TIMES = 8
JOBS_MAX = 1000
SLIP = "slip"
DAYS = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"]


def changes(zone: ZoneInfo) -> list[datetime]:
    """The hours in which the zone's last two changes lie."""
    found: list[datetime] = []
    end = LAST
    while end > FIRST and len(found) < 2:
        early, late, offset = end - STRIDE, end, end.astimezone(zone).utcoffset()
        if early.astimezone(zone).utcoffset() != offset:
            while late - early > timedelta(hours=1):
                middle = early + timedelta(hours=(late - early) // timedelta(hours=2))
                if middle.astimezone(zone).utcoffset() == offset:
                    late = middle
                else:
                    early = middle
            found.append(early)
        end -= STRIDE
    return found


def field(rng: random.Random, near: int, least: int, most: int) -> str:
    """A field that often matches `near`."""
    low, high = max(least, near - rng.randint(0, 2)), min(most, near + rng.randint(1, 2))
    other, step = rng.randint(least, most), rng.randint(2, (most - least) // 2)
    forms = ["*", f"*/{step}", f"{near}", f"{near},{other}", f"{low}-{high}", f"{least}-{most}/{step}"]
    return rng.choice(forms)


def schedule(rng: random.Random, local: datetime, is_whole: bool) -> str:
    """A schedule that often has a time in the hours that the change skips or repeats."""
    near = local + timedelta(minutes=rng.randint(0, 150))
    minute = rng.choice([field(rng, near.minute, 0, 59), "0", "30", "*/20"])
    fields = [minute, field(rng, near.hour, 0, 23), "*", "*", "*"]
    if not is_whole:
        # Across a change by half an hour, cronsim's search for a wildcard schedule may never end.
        fields[:2] = rng.choice([["*/20", "*"], [f"{near.minute}", f"{near.hour}"]])
    weekday = near.isoweekday()
    if rng.random() < 0.3:
        fields[2] = field(rng, near.day, 1, 31)
    if rng.random() < 0.1:
        fields[3] = field(rng, near.month, 1, 12)
    if rng.random() < 0.3:
        fields[4] = rng.choice([field(rng, weekday, 0, 7), DAYS[weekday % 7]])
    return " ".join(fields)


def expected(text: str, zone: str, after: datetime) -> list[datetime]:
    try:
        return [
            time.astimezone(UTC) for time in islice(CronSim(text, after.astimezone(ZoneInfo(zone))), TIMES)
        ]
    except CronSimError:
        # Its day of the month never comes.
        return []


def is_cronsims_slip(text: str, zone: str, ours: datetime, theirs: datetime) -> bool:
    """cronsim can lose its way where midnight is skipped, or the clock moves by half an hour.

    A wildcard schedule runs whenever the clock shows a matching time. So it is enough to ask cronsim, without
    a zone, about the earlier of the two.
    """
    shown = min(ours, theirs).astimezone(ZoneInfo(zone)).replace(tzinfo=None)
    matches = next(CronSim(text, shown - timedelta(seconds=1))) == shown
    return any(part.startswith("*") for part in text.split()[:2]) and matches == (ours < theirs)


def is_cronsims_loop(zone: str, previous: datetime, ours: datetime, theirs: datetime) -> bool:
    """Where a repeated hour begins at half past, cronsim can return to that hour's first pass for ever.

    It has then found the right time of day, but not the second pass.
    """
    return theirs <= previous and ours == theirs.astimezone(ZoneInfo(zone)).replace(fold=1).astimezone(UTC)


def differences(gms: str, after: datetime, jobs: list[tuple[str, str, list[datetime]]]) -> list[str]:
    crontab = "".join(f"CRON_TZ={zone}\n{text} true\n" for zone, text, _ in jobs)
    flags = ["--check", "--json", "--after", after.isoformat(), "--times", str(TIMES)]
    answer = subprocess.run(
        [gms, "cron", "/dev/stdin", *flags], input=crontab, capture_output=True, text=True
    )
    if answer.returncode != 0:
        return [answer.stderr]
    found = []
    read = json.loads(answer.stdout)["jobs"]
    assert len(read) == len(jobs), answer.stderr
    for (zone, text, theirs), job in zip(jobs, read):
        for printed, their, previous in zip(job["next_runs"], theirs, [after, *theirs]):
            ours = datetime.fromisoformat(printed.replace("Z", "+00:00"))
            if ours != their:
                line = f"CRON_TZ={zone} {text}, after {after}: gms {ours}, cronsim {their}"
                is_loop = is_cronsims_loop(zone, previous, ours, their)
                found.append(SLIP if is_loop or is_cronsims_slip(text, zone, ours, their) else line)
                break
        assert len(job["next_runs"]) == TIMES, (zone, text)
    return found


def main(gms: str, seed: str = "1") -> int:
    zones = sorted(available_timezones() - {"localtime", "Factory"})
    assert len(zones) > 300, "install tzdata"
    by_start: dict[datetime, list[tuple[str, str, list[datetime]]]] = defaultdict(list)
    # Many names are links to the same rules.
    rules = {
        Path(folder, zone).read_bytes(): zone
        for folder in TZPATH
        for zone in zones
        if Path(folder, zone).exists()
    }
    for zone in sorted(rules.values()):
        rng = random.Random(f"{seed} {zone}")
        for change in changes(ZoneInfo(zone)) or [LAST]:
            # Changes share a start, and with it a process.
            after = change - timedelta(minutes=1)
            early, late = (time.astimezone(ZoneInfo(zone)) for time in (change, change + timedelta(hours=1)))
            is_whole = early.minute == late.minute
            for _ in range(SCHEDULES_PER_CHANGE):
                text = schedule(rng, early.replace(tzinfo=None), is_whole)
                times = expected(text, zone, after)
                if len(times) == TIMES:
                    by_start[after].append((zone, text, times))
    batches = [
        (after, jobs[start : start + JOBS_MAX])
        for after, jobs in by_start.items()
        for start in range(0, len(jobs), JOBS_MAX)
    ]
    with ThreadPoolExecutor(2) as pool:
        found = [
            line for lines in pool.map(lambda batch: differences(gms, *batch), batches) for line in lines
        ]
    count = sum(len(jobs) for _, jobs in batches)
    wrong = [line for line in found if line != SLIP]
    print(*wrong[:20], f"{len(wrong)} of {count} schedules for {len(zones)} time zones differ", sep="\n")
    print(f"in {len(found) - len(wrong)} more, cronsim goes backwards, or contradicts itself without a zone")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

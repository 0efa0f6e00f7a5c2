"""Runs the tests side by side, because they mostly wait for timeouts. Arguments select tests by name."""

import os
import sys
import time
import unittest
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import engine

AT_ONCE = 8


def cases(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        yield from cases(test) if isinstance(test, unittest.TestSuite) else [test]


def may_skip(what: str, why: str) -> bool:
    print(f"skipped {what}: {why}", file=sys.stderr)
    # Only scripts/long.sh builds releases, and Debian has no package of Helm.
    return os.environ.get("GMS_DOCKER") != "required" or why.startswith(("needs GMS_RELEASE", "needs Helm"))


def passes(test: unittest.TestCase) -> bool:
    began, result = time.monotonic(), unittest.TestResult()
    test.run(result)
    if result.skipped:
        return may_skip(test.id(), result.skipped[0][1])
    faults = "".join(text for _, text in result.errors + result.failures)
    sys.stderr.write(f"{'FAIL' if faults else 'ok'} {test.id()} {time.monotonic() - began:.0f} s\n{faults}")
    return result.wasSuccessful()


def main() -> bool:
    if why := engine.obstacle():
        return may_skip("the deployment files", why)
    found = cases(unittest.defaultTestLoader.discover(str(Path(__file__).parent)))
    tests = [test for test in found if any(word in test.id() for word in sys.argv[1:] or [""])]
    later = [test for test in tests if hasattr(sys.modules[test.__module__], "IMAGE")]
    results: list[bool] = []
    with ThreadPoolExecutor(AT_ONCE) as pool:
        # The tests under systemd are the longest, and run while the image is built.
        first = pool.map(passes, [test for test in reversed(tests) if test not in later])
        if later:
            with engine.built_image():
                results += pool.map(passes, reversed(later))
        results += first
    return bool(results) and all(results)


if __name__ == "__main__":
    sys.exit(not main())

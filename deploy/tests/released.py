"""The last release, which today's build must be able to upgrade."""

from engine import ROOT

VERSION, COMMIT, _ = (ROOT / "testing/released/releases.txt").read_text().splitlines()[-1].split()

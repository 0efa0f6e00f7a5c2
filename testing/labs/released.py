"""The releases that today's build must stay compatible with, from the one list that all tests read."""

from pathlib import Path

LIST = Path(__file__).resolve().parents[2] / "gms-cli/tests/released/releases.txt"
ROWS = [line.split() for line in LIST.read_text().splitlines() if not line.startswith("#")]
COMMITS = {version: commit for version, commit, _ in ROWS}
VERSIONS = list(COMMITS)
NEWEST = VERSIONS[-1]


def since(first: str) -> list[str]:
    return VERSIONS[VERSIONS.index(first) :]


def variable(version: str) -> str:
    """The name of the environment variable that holds the program of a release from 0.1.3 on."""
    return f"GMS_RELEASED_{version.replace('.', '_')}"

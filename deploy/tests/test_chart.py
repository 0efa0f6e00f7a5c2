"""Today's Helm chart can upgrade what each release installed. These tests need no cluster."""

import re
import shutil
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from engine import ROOT, run

CHART = ROOT / "deploy/helm/gms"
RECORDS = sorted(ROOT.glob("gms-cli/tests/released/*/chart"))
# Kubernetes refuses to change these in a StatefulSet, or to add to them. A Service or budget with another
# selector would lose the old pods during the rollout.
FIXED = re.compile(
    r"[^.]+\.(type|immutable|spec\.(clusterIP|selector|serviceName|podManagementPolicy"
    r"|revisionHistoryLimit|volumeClaimTemplates))\b"
)
# Neither the stored data nor an application depends on these defaults.
FREE = re.compile(r"\.containers\[gms\]\.(image|resources|\w+Probe)\b")


def flatten(path: str, value: Any) -> Iterator[str]:
    if isinstance(value, dict) and value:
        for key, field in value.items():
            yield from flatten(f"{path}.{key}", field)
    elif isinstance(value, list) and value:
        for at, item in enumerate(value):
            yield from flatten(f"{path}[{item.get('name', at) if isinstance(item, dict) else at}]", item)
    else:
        # Each rendering makes new secrets. on_kubernetes.py checks that an upgrade keeps them.
        yield path if re.match(r"Secret/\w+\.data\.", path) else f"{path} = {value!r}"


class Chart(unittest.TestCase):
    def setUp(self) -> None:
        if not shutil.which("helm"):
            self.skipTest("needs Helm")
        self.assertTrue(RECORDS)

    def test_an_upgrade_keeps_the_default_objects(self) -> None:
        for record in RECORDS:
            self.check_an_upgrade(record, "default.yaml")

    def test_released_values_keep_their_effects(self) -> None:
        for record in RECORDS:
            self.check_an_upgrade(record, "custom.yaml", f"--values={record}/values.yaml")

    def check_an_upgrade(self, record: Path, file: str, *flags: str) -> None:
        old, defaults = (self.facts((record / it).read_text()) for it in (file, "default.yaml"))
        new = self.facts(run("helm", "template", "orders", CHART, *flags))
        lost = old - new - {it for it in defaults if FREE.search(it)}
        self.assertFalse(sorted(lost), f"{record / file} has these, and today's chart lacks them")
        objects = {it.split(".")[0] for it in old}
        added = [it for it in new - old if FIXED.match(it) and it.split(".")[0] in objects]
        self.assertFalse(sorted(added), f"an upgrade can't add these to {record / file}")

    def facts(self, manifest: str) -> set[str]:
        """Lists each field, such as `StatefulSet/orders.spec.replicas = 3`."""
        try:
            import yaml
        except ImportError:
            self.skipTest("needs PyYAML")
        objects = filter(None, yaml.safe_load_all(manifest))
        return {fact for it in objects for fact in flatten(f"{it['kind']}/{it['metadata']['name']}", it)}

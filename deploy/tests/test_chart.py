"""The Helm chart obeys its values, and can upgrade each release. These tests need no cluster."""

import re
import shutil
import tempfile
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from engine import ROOT, attempt, run

CHART = ROOT / "deploy/helm/gms"
RECORDS = sorted(ROOT.glob("testing/released/*/chart"))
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
        is_random = re.match(r"Secret/\w+\.data\.", path) or "to-keep-this-key-" in str(value)
        yield path if is_random else f"{path} = {value!r}"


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

    def test_the_chart_equals_the_plain_manifest(self) -> None:
        chart = run("helm", "template", "gms", CHART, "--set=shareNodes=true,existingSecret=gms")
        self.assertEqual(self.facts(chart), self.facts((ROOT / "deploy/kubernetes/gms.yaml").read_text()))

    def test_reused_values_need_no_new_defaults(self) -> None:
        [defaults] = self.objects((CHART / "values.yaml").read_text())
        for record in RECORDS:
            [known] = self.objects((record / "values.yaml").read_text())
            lacking = [f"{name}=null" for name in defaults if name not in known]
            self.assertEqual(self.pod(*lacking), self.pod())

    def test_seeds_wait_for_nodes_and_zones_of_their_own(self) -> None:
        for values, wanted in [
            ("", []),
            ("minNodes=null", []),
            ("minNodes=3", ["hostname"]),
            ("minNodes=3,minZones=3", ["hostname", "zone"]),
            ("minNodes=1", []),
            ("minNodes=3,shareNodes=true", []),
        ]:
            rules = self.pod(values)["spec"]["topologySpreadConstraints"]
            strict = [it["topologyKey"].split("/")[1] for it in rules if it.get("minDomains") == 3]
            self.assertEqual(strict, wanted, values)

    def test_the_notes_warn_of_shared_nodes_and_ignored_names(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            # `helm template` prints no notes, so an object carries them.
            chart = shutil.copytree(CHART, Path(folder, "gms"))
            carrier = 'kind: Notes\ntext: {{ include "gms/templates/NOTES.txt" . | toJson }}'
            (chart / "templates/notes.yaml").write_text(carrier)
            self.assertIn("minNodes=3", self.render(chart=chart)["Notes"]["text"])
            self.assertIn("useNameOverrides", self.render("nameOverride=a", chart=chart)["Notes"]["text"])
            self.assertNotIn("WARNING", self.render("minNodes=3", chart=chart)["Notes"]["text"])

    def test_values_that_a_release_ignored_change_nothing(self) -> None:
        values = 'nameOverride="A",fullnameOverride="b",tolerations={},nodeSelector=[],env=[]'
        values += ',imagePullSecrets="",existingSecret=false,storageClass=false'
        found = self.objects(run("helm", "template", "orders", CHART, f"--set-json={values}"))
        self.assertIn(self.render()["StatefulSet"], found)

    def test_names_and_annotations_need_no_quotes(self) -> None:
        pod = self.pod("existingSecret=1,storageClass=2,podAnnotations.scrape=true,dnsCacheSeconds=")
        self.assertEqual(pod["spec"]["volumes"][0]["secret"]["secretName"], "1")
        self.assertEqual(pod["metadata"]["annotations"], {"scrape": "true"})

    def test_env_keeps_its_numbers_and_replaces_defaults(self) -> None:
        values = 'env={"A":1000000,"B":0.5,"C":false,"GMS_HTTP":"off","GMS_JOIN":"$(GMS_JOIN),other"}'
        found = self.objects(run("helm", "template", "orders", CHART, f"--set-json={values}"))
        [pod] = [it["spec"]["template"]["spec"] for it in found if it["kind"] == "StatefulSet"]
        env: dict[str, list[str]] = {}
        for it in pod["containers"][0]["env"]:
            env.setdefault(it["name"], []).append(it.get("value"))
        self.assertEqual(env["A"] + env["B"] + env["C"], ["1000000", "0.5", "false"])
        self.assertEqual(env["GMS_HTTP"], ["off"])
        self.assertEqual(len(env["GMS_JOIN"]), 2, "a value that builds on its default needs that")

    def test_each_protected_key_has_a_type_of_its_own(self) -> None:
        first, second = (self.render("protectKey=true")["Secret"] for _ in range(2))
        self.assertNotEqual(first["type"], second["type"])
        # Argo CD would delete a hook's object, and make it again.
        self.assertNotIn("helm.sh/hook", first["metadata"]["annotations"])

    def test_the_usual_values_reach_the_pod(self) -> None:
        custom = self.pod(
            "resources.limits.memory=1Gi,securityContext.readOnlyRootFilesystem=false,priorityClassName=high",
            "podSecurityContext.runAsUser=null,podAnnotations.team=a,podLabels.team=b,podLabels.app=other",
            "affinity.nodeAffinity.rule=own",
        )
        self.assertEqual(
            set(flatten("", custom)) ^ set(flatten("", self.pod())),
            {
                ".metadata.annotations.team = 'a'",
                ".metadata.labels.team = 'b'",
                ".spec.affinity.nodeAffinity.rule = 'own'",
                ".spec.containers[gms].resources.limits.memory = '1Gi'",
                ".spec.containers[gms].securityContext.readOnlyRootFilesystem = False",
                ".spec.containers[gms].securityContext.readOnlyRootFilesystem = True",
                ".spec.priorityClassName = 'high'",
                ".spec.securityContext.runAsUser = 65532",
            },
        )

    def test_only_names_that_are_too_long_change(self) -> None:
        releases = ["a" * length for length in (44, 45, 53)]
        names = [self.render(release=it)["StatefulSet"]["metadata"]["name"] for it in releases]
        self.assertEqual((names[0], len(set(names)), max(map(len, names))), (releases[0], 3, 44))

    def test_a_subchart_can_have_its_own_name(self) -> None:
        with tempfile.TemporaryDirectory() as parent:
            shutil.copytree(CHART, Path(parent, "charts/gms"))
            Path(parent, "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
            for value, name in [
                ("enabled=true", "orders"),
                ("nameOverride=gms", "orders-gms"),
                ("fullnameOverride=voters", "voters"),
            ]:
                found = self.render(f"gms.{value}", "gms.useNameOverrides=true", chart=Path(parent))
                self.assertEqual({it["metadata"]["name"] for it in found.values()}, {name})
                self.assertEqual(found["StatefulSet"], self.render(release=name)["StatefulSet"])

    def test_the_schema_names_a_wrong_value(self) -> None:
        [schema], [values] = (self.objects(it.read_text()) for it in sorted(CHART.glob("values.*")))
        self.assertEqual(set(schema["properties"]), set(values))
        for value in "image.tag=1", "dnsCacheSeconds=30s", "minNodes=2", "fullnameOverride=A", "env={a}":
            said = attempt("helm", "template", CHART, f"--set=useNameOverrides=true,{value}").stderr
            self.assertRegex(said, f"(?s)schema.*{re.split('[.=]', value)[0]}")

    def render(self, *values: str, release: str = "orders", chart: Path = CHART) -> dict[str, Any]:
        manifest = run("helm", "template", release, chart, *(f"--set={it}" for it in values))
        return {it["kind"]: it for it in self.objects(manifest)}

    def pod(self, *values: str) -> Any:
        return self.render(*values)["StatefulSet"]["spec"]["template"]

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
        objects = self.objects(manifest)
        return {fact for it in objects for fact in flatten(f"{it['kind']}/{it['metadata']['name']}", it)}

    def objects(self, text: str) -> list[Any]:
        try:
            import yaml
        except ImportError:
            self.skipTest("needs PyYAML")
        return list(filter(None, yaml.safe_load_all(text)))

"""The pods of the manifests in Docker. The test plays the kubelet, the controller and a DNS that lags."""

import json
import re
import time
from dataclasses import dataclass
from typing import Any

from engine import BASE, GMS, IMAGE, ROOT, Case, Container, docker, run

# Seconds from a pod's readiness until its name leads to it.
DNS_LAG = 5
# Seconds for which CoreDNS caches a name in a cluster made by kubeadm.
DNS_CACHE = 30


@dataclass
class Pod:
    address: str
    container: Container


class Manifests(Case):
    def test_a_rolling_update_over_ipv4(self) -> None:
        self.ip_version = 4
        self.roll()

    def test_a_rolling_update_over_ipv6_alone(self) -> None:
        self.ip_version = 6
        self.roll()

    def test_a_seed_is_ready_only_when_dns_knows_it(self) -> None:
        # Readiness is all that both evictions and updates wait for, in every version of Kubernetes.
        [seed] = self.pod_spec("gms.yaml")["containers"]
        self.assertGreaterEqual(seed["readinessProbe"].get("initialDelaySeconds", 0), DNS_CACHE)

    def test_the_seeds_scale_to_five_and_back(self) -> None:
        self.ip_version = 4
        spec, names = self.pod_spec("gms.yaml"), [f"gms-{number}" for number in range(5)]
        self.prepare()
        pods: dict[str, Pod] = {}
        for replicas in 3, 5:
            pods |= {name: self.pod(name, spec) for name in names[len(pods) : replicas]}
            self.publish(pods)
            for pod in pods.values():
                self.until(self.passes, pod, spec, "readinessProbe")

        def set_seeds(count: int) -> None:
            seeds = ",".join(f"{name}.gms" for name in names[:count])
            docker("exec", pods["gms-0"].container.id, "gms", "seeds", "set", seeds)

        def voters() -> list[str]:
            view = json.loads(docker("exec", pods["gms-0"].container.id, "gms", "view", "--json"))
            return [seed["member"] for seed in view["seeds"]]

        set_seeds(5)
        self.until(lambda: voters() == names)
        set_seeds(3)
        for name in names[3:]:
            docker("stop", pods[name].container.id)
            self.assertEqual(pods.pop(name).container.exit_code(), 0)
        self.assertEqual(voters(), names[:3])
        for pod in pods.values():
            self.until(self.passes, pod, spec, "readinessProbe")

    def test_an_update_replaces_all_identical_replicas(self) -> None:
        self.ip_version = 4
        spec = self.pod_spec("../replicas/kubernetes.yaml")
        self.prepare()
        pods = [self.pod(f"web-{number}", spec) for number in range(3)]

        def publish() -> None:
            (self.folder / "hosts").write_text("".join(f"{it.address} web-members\n" for it in pods[-3:]))

        publish()
        for pod in pods:
            self.until(self.passes, pod, spec, "livenessProbe")
            self.assertFalse(self.passes(pod, spec, "readinessProbe"))
        pods[0].container.sh("gms bootstrap")
        token, _ = self.next_owner([it.container for it in pods])
        # This skips the probe's delay, and DNS learns of each new pod only after an old one has gone.
        for old in pods[:3]:
            pods.append(self.pod(f"web-{len(pods)}", spec))
            self.until(self.passes, pods[-1], spec, "readinessProbe")
            docker("stop", old.container.id)
            self.assertEqual(old.container.exit_code(), 0)
            for pod in pods[-3:]:
                self.assertTrue(self.passes(pod, spec, "readinessProbe"), pod.container.log())
            publish()
        self.until(pods[-1].container.has_replicas, 3)
        self.next_owner([it.container for it in pods[-3:]], token)
        self.expect_no_overlap([it.container for it in pods])

    def prepare(self) -> None:
        """Makes the network, the secrets and the kubelet."""
        self.link = self.network("--internal")
        self.records: dict[str, str] = {}
        for name, text in [("key", run(GMS, "keygen")), ("http-secret", "password"), ("hosts", "")]:
            (self.folder / name).write_text(text)
            (self.folder / name).chmod(0o644)
        _, self.kubelet = self.sandbox()

    def roll(self) -> None:
        seed, worker = self.pod_spec("gms.yaml"), self.pod_spec("worker.yaml")
        self.prepare()
        seeds = {name: self.pod(name, seed) for name in ["gms-0", "gms-1", "gms-2"]}
        self.publish(seeds)
        workers = [self.pod(f"worker-{number}", worker).container for number in range(2)]
        for pod in seeds.values():
            self.until(self.passes, pod, seed, "readinessProbe")
            self.until(self.passes, pod, seed, "livenessProbe")
        self.next_owner(workers)

        # This skips the probe's delay, as `kubectl delete` does. However slow the machine is, a pod stops
        # before DNS knows the pod that was replaced last.
        due = 0.0
        for name in reversed(list(seeds)):
            docker("stop", seeds[name].container.id)
            self.assertEqual(seeds.pop(name).container.exit_code(), 0)
            while True:
                for pod in seeds.values():
                    self.assertTrue(self.passes(pod, seed, "readinessProbe"), pod.container.log())
                if time.monotonic() > due:
                    break
                time.sleep(1)
            self.publish(seeds)
            seeds[name] = self.pod(name, seed)
            self.until(self.passes, seeds[name], seed, "readinessProbe")
            due = time.monotonic() + DNS_LAG
        self.publish(seeds)

        for name in seeds:
            for file in "memo.a", "history":
                self.assertTrue((self.folder / f"state-{name}" / file).exists(), f"{name} keeps no {file}")
        token, owner = self.next_owner(workers)
        docker("stop", owner.id)
        self.assertEqual(owner.exit_code(), 0)
        self.next_owner([it for it in workers if it != owner], token)
        self.expect_no_overlap(workers)

    def pod_spec(self, file: str) -> Any:
        try:
            import yaml
        except ImportError:
            self.skipTest("needs PyYAML")
        objects = yaml.safe_load_all((ROOT / "deploy/kubernetes" / file).read_text())
        return next(it["spec"]["template"]["spec"] for it in objects if "template" in it["spec"])

    def sandbox(self) -> tuple[str, Container]:
        """A network namespace with one new address."""
        flags = [f"--network={self.link}", "--dns=127.0.0.1", "--cap-add=NET_ADMIN"]
        sandbox = self.start(*flags, "--sysctl=net.ipv6.conf.all.disable_ipv6=0", BASE, "sleep", "1h")
        if self.ip_version == 4:
            address = sandbox.address()
        else:
            # Docker's own IPv6 would change settings of the host.
            address = f"2001:db8::{len(self.containers)}"
            sandbox.sh(f"ip -4 address flush eth0; ip address add {address}/64 nodad dev eth0")
        sandbox.sh(f"ip -{self.ip_version} route replace default dev eth0")
        return address, sandbox

    def pod(self, name: str, spec: Any) -> Pod:
        address, sandbox = self.sandbox()
        [container], [volume, *_] = spec["containers"], spec["volumes"]
        env: dict[str, str] = {}
        for variable in container["env"]:
            # The manifests refer only to the names of the pod and its node, and each pod is a node here.
            value = variable.get("value", name)
            env[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], value)
        secrets = [item["key"] for item in volume["secret"].get("items", [])] or ["key", "http-secret"]
        mount = container["volumeMounts"][0]["mountPath"]
        flags = [f"--network=container:{sandbox.id}", f"--volume={self.folder}/hosts:/etc/hosts:ro"]
        flags += [f"--volume={self.folder}/{it}:{mount}/{it}:ro" for it in secrets]
        for claimed in container["volumeMounts"][1:]:
            # A claim follows the pod's name, so the next pod finds what this one left.
            claim = self.folder / f"{claimed['name']}-{name}"
            claim.mkdir(exist_ok=True)
            claim.chmod(0o777)
            flags.append(f"--volume={claim}:{claimed['mountPath']}")
        flags += [f"--env={variable}={value}" for variable, value in env.items()]
        flags += [f"--entrypoint={it}" for it in container.get("command", [])]
        flags += [f"--user={spec['securityContext']['runAsUser']}", "--read-only", "--cap-drop=ALL"]
        flags += [f"--stop-timeout={spec.get('terminationGracePeriodSeconds', 30)}", "--no-healthcheck"]
        return Pod(address, self.start(*flags, IMAGE, *container["args"]))

    def publish(self, pods: dict[str, Pod]) -> None:
        self.records.update({name: pod.address for name, pod in pods.items()})
        lines = [f"{address} {name}.gms\n" for name, address in self.records.items()]
        (self.folder / "hosts").write_text("".join(lines))

    def passes(self, pod: Pod, spec: Any, probe: str) -> bool:
        [container] = spec["containers"]
        get = container[probe]["httpGet"]
        port = next(it["containerPort"] for it in container["ports"] if it["name"] == get["port"])
        host = f"[{pod.address}]" if ":" in pod.address else pod.address
        return self.kubelet.can(
            f"exec 3<>/dev/tcp/{pod.address}/{port};"
            f"printf 'GET {get['path']} HTTP/1.1\\r\\nHost: {host}:{port}\\r\\n\\r\\n' >&3;"
            "read -r _ status _ <&3; test $status = 200"
        )

#!/usr/bin/env python3
"""A real Kubernetes cluster on one machine, for on_kubernetes.py. It pulls no image.

    kubelab.py check | install            say what this machine lacks, or install Kubernetes and Helm
    kubelab.py up [NODES [DNS_SECONDS]]   start: by default 3 nodes, and DNS cached for 30 s
    kubelab.py load FILE [OLD=NEW ...]    give every node an archive from `docker save`, and rename images
    kubelab.py kubectl ...                kubectl
    kubelab.py run COMMAND ...            a command on the control host, which reaches all pods: helm, curl
    kubelab.py on NODE COMMAND ...        a command on a node: ps, ctr
    kubelab.py cut NODE | mend NODE       pull the node's cable, or put it back
    kubelab.py off NODE | boot NODE       cut its power, or start it again with its disk
    kubelab.py down                       end everything; the logs stay until the next `up`

Pods need an image `pause:lab` that only sleeps. $KUBELAB_TOOLS keeps the programs, and $KUBELAB is the
cluster's folder. There, `logs` has the daemons' logs, and `pods` those of all containers, even deleted ones.

The control host (etcd, API server, controllers, scheduler, CoreDNS) has its own network, mount and pid
namespaces, with no link to the outside. Each node (containerd, kubelet, kube-proxy) has further ones inside,
and sees only its own cgroups, which lie below the caller's. The nodes share one clock and one kernel. The
kubelets trust every caller.
"""

from __future__ import annotations

import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Callable

LAB = Path(os.environ.get("KUBELAB") or Path(tempfile.gettempdir(), "kubelab")).resolve()
TOOLS = Path(os.environ.get("KUBELAB_TOOLS") or Path.home() / ".cache/kubelab").resolve()
CONTROL = "10.200.0.1"  # Node N is 10.200.0.1N, and its pods are 10.244.N.*.
CONDA = ["kubernetes-server=1.34", "kubernetes-client=1.34", "kubernetes-helm", "etcd", "coredns"]
PROGRAMS = ["apt-get", "containerd", "ctr", "runc", "ip", "iptables", "openssl"]
# The kubelet sets these for the whole machine unless they have these values. So it gets plain files.
KUBELET_SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}
# Nothing else of the caller's environment gets in, such as a proxy or the address of another cluster.
ENV = {
    "PATH": f"{TOOLS}/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME": str(LAB),
    "KUBECONFIG": f"{LAB}/kubeconfig",
    "KUBELAB": str(LAB),
    "KUBELAB_TOOLS": str(TOOLS),
}
UNSHARE = ["unshare", "--net", "--mount", "--pid", "--uts", "--ipc", "--fork", "--mount-proc"]
SELF = [sys.executable, "-B", str(Path(__file__).resolve())]


def sh(script: str) -> None:
    subprocess.run(["sh", "-ec", script], env=ENV, check=True)


def spawn(name: str, command: str | list[str], **options: Any) -> None:
    with open(LAB / "logs" / f"{name}.log", "a") as log:
        subprocess.Popen(
            command.split() if isinstance(command, str) else command,
            env=ENV,
            cwd=LAB,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
            **options,
        )


def wait_for(what: str, condition: Callable[[], Any], seconds: int = 300) -> Any:
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds} s for {what}: see {LAB}/logs")
        time.sleep(0.5)
    return result


def settings() -> Any:
    return json.loads((LAB / "lab.json").read_text())


# Hosts: "control", "node1", "node2", ...


def cgroups(host: str = "") -> list[Path]:
    return [Path(folder, host) for folder in settings()["cgroups"].values()]


def init_of(host: str) -> int | None:
    """The host's process 1, by the caller's numbering, or None. Only the lab's own cgroup is searched."""
    members = cgroups(host)[0] / "cgroup.procs"
    for pid in members.read_text().split() if members.exists() else []:
        try:
            if re.search(r"^NSpid:.*\t1$", Path(f"/proc/{pid}/status").read_text(), re.M):
                return int(pid)
        except OSError:
            pass
    return None


def enter(host: str, *namespaces: str) -> list[str]:
    if not (pid := init_of(host)):
        raise RuntimeError(f"{host} does not run")
    return ["nsenter", f"--target={pid}", *(namespaces or ["--all"])]


def start_host(host: str, command: list[str]) -> Any:
    for folder in cgroups() + cgroups(host):
        folder.mkdir(exist_ok=True)
        for name in "cpuset.cpus", "cpuset.mems":  # A new cpuset is empty, and takes no process.
            if (folder / name).exists():
                (folder / name).write_text((folder.parent / name).read_text())
    spawn(host, command, preexec_fn=lambda: [(f / "cgroup.procs").write_text("0") for f in cgroups(host)])
    return wait_for(host, lambda: init_of(host), 30)


def stop_host(host: str) -> None:
    if pid := init_of(host):
        os.kill(pid, signal.SIGKILL)  # The kernel ends the rest of its pid namespace.
    wait_for(f"the end of {host}", lambda: not init_of(host), 60)


def remove_cgroups(host: str = "") -> None:
    wait_for(
        "empty cgroups",
        lambda: not any(f.read_text() for top in cgroups(host) for f in top.rglob("tasks")),
        60,
    )
    for top in cgroups(host):
        for folder, _, _ in os.walk(top, topdown=False):
            os.rmdir(folder)


def run(*command: str, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*enter("control", "--net"), *command], env=ENV, text=True, **options)


def on(node: str, *command: str, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*enter(node), *command], env=ENV, text=True, **options)


def kubectl(*args: str, **options: Any) -> subprocess.CompletedProcess[str]:
    return run("kubectl", *args, **options)


def be_init(chore: Callable[[], None] = lambda: None) -> None:
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # This reaps orphans.
    while True:
        chore()
        time.sleep(1)


def control_main() -> None:
    # A private /run hides the sockets of the machine's own containerd and Docker.
    sh(f"""hostname control; mount -t tmpfs none /run; ip link set lo up
           ip link add lan address 02:00:00:00:00:01 type bridge
           ip addr add {CONTROL}/24 dev lan; ip link set lan up""")
    for node in settings()["nodes"]:
        sh(f"ip route add 10.244.{node[-1]}.0/24 via 10.200.0.1{node[-1]}")
    spawn(
        "etcd",
        "etcd --data-dir=/run/etcd --listen-client-urls=http://127.0.0.1:2379"
        " --advertise-client-urls=http://127.0.0.1:2379",
    )
    spawn(
        "apiserver",
        f"""kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address={CONTROL}
        --tls-cert-file=cert --tls-private-key-file=key --token-auth-file=tokens --authorization-mode=RBAC
        --service-account-key-file=key --service-account-signing-key-file=key --service-account-issuer=kubelab
        --service-cluster-ip-range=10.96.0.0/16 --kubelet-preferred-address-types=InternalIP""",
    )
    ready = ["kubectl", "get", "--raw=/readyz"]
    wait_for("the API server", lambda: subprocess.run(ready, capture_output=True).returncode == 0)
    common = "--kubeconfig=kubeconfig --leader-elect=false --secure-port=0"
    spawn("scheduler", f"kube-scheduler {common}")
    spawn(
        "controllers",
        f"kube-controller-manager {common} --service-account-private-key-file=key"
        " --root-ca-file=cert --flex-volume-plugin-dir=/run/flex",
    )
    spawn("coredns", "coredns -conf Corefile")
    (LAB / "api-ready").touch()
    be_init()


def node_main(node: str) -> None:
    home, number = LAB / node, node[-1]
    sh(f"""hostname {node}; mkdir -p {home}/lib {home}/log
           mount -t tmpfs none /run; mount --bind {home}/lib /var/lib; mount --bind {home}/log /var/log
           umount --lazy /sys; mount -t sysfs -o ro none /sys; mount -t tmpfs none /sys/fs/cgroup
           mount --bind /proc/sys /proc/sys; mount --bind /proc/sys/net /proc/sys/net
           mount -o remount,bind,ro /proc/sys""")
    for controllers in settings()["cgroups"]:
        folder = "/sys/fs/cgroup/" + controllers.removeprefix("name=")
        sh(f"mkdir {folder}; mount -t cgroup -o {controllers} cgroup {folder}")
    for name, value in KUBELET_SYSCTLS.items():
        sh(f"file=$(mktemp -p /run); echo {value} >$file; mount --bind $file /proc/sys/{name}")
    sh("mount --make-rshared /")  # For the kubelet. unshare has cut these mounts off from the machine's.
    wait_for("the cable", Path("/sys/class/net/eth0").exists)
    sh(f"""ip link set lo up; ip addr add 10.200.0.1{number}/24 dev eth0; ip link set eth0 up
           ip route add default via {CONTROL}; echo 1 >/proc/sys/net/ipv4/ip_forward""")
    for other in set(settings()["nodes"]) - {node}:
        sh(f"ip route add 10.244.{other[-1]}.0/24 via 10.200.0.1{other[-1]}")
    write_node_files(home, number)
    spawn(f"{node}-containerd", f"containerd --config={home}/containerd.toml")
    wait_for("containerd", Path("/run/containerd/containerd.sock").exists)
    spawn(
        f"{node}-kubelet",
        f"kubelet --config={home}/kubelet.json --kubeconfig=kubeconfig --node-ip=10.200.0.1{number}",
    )
    # With zeros, it leaves the machine's connection tracking alone.
    spawn(
        f"{node}-proxy",
        "kube-proxy --kubeconfig=kubeconfig --oom-score-adj=0 --conntrack-max-per-core=0"
        " --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0",
    )
    be_init(lambda: keep_logs(home))


def keep_logs(home: Path) -> None:
    """The kubelet deletes a pod's logs with the pod. A hard link keeps them."""
    try:
        for log in home.glob("log/pods/*/*/*.log"):
            if not (kept := LAB / "pods" / "_".join(log.parts[-3:])).exists():
                os.link(log, kept)
    except FileNotFoundError:
        pass


# Settings


def write_control_files(dns_seconds: int) -> None:
    token = secrets.token_hex(16)
    sh(f"""cd {LAB}; openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=kubelab \
           -addext subjectAltName=IP:{CONTROL},IP:10.96.0.1,DNS:kubernetes.default.svc 2>/dev/null""")
    (LAB / "tokens").write_text(f"{token},admin,admin,system:masters\n")
    (LAB / "kubeconfig").write_text(
        json.dumps(
            {
                "apiVersion": "v1",
                "kind": "Config",
                "current-context": "lab",
                "clusters": [
                    {
                        "name": "lab",
                        "cluster": {
                            "server": f"https://{CONTROL}:6443",
                            "certificate-authority": f"{LAB}/cert",
                        },
                    }
                ],
                "users": [{"name": "lab", "user": {"token": token}}],
                "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "lab"}}],
            }
        )
    )
    # Without the second block, names outside the cluster fail with SERVFAIL, unlike in real life.
    (LAB / "Corefile").write_text(f"""
        cluster.local {{
            errors
            kubernetes cluster.local {{
                kubeconfig {LAB}/kubeconfig lab
                ttl {dns_seconds}
            }}
            {f"cache {dns_seconds}" if dns_seconds else ""}
            loadbalance
        }}
        . {{
            log
            template ANY ANY {{
                rcode NXDOMAIN
            }}
        }}\n""")


def write_node_files(home: Path, number: str) -> None:
    snapshotter = "overlayfs" if "overlay" in Path("/proc/filesystems").read_text() else "native"
    (home / "containerd.toml").write_text(f"""
        version = 2
        disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "pause:lab"
        restrict_oom_score_adj = true  # Protection from the OOM killer needs CAP_SYS_RESOURCE.
        disable_apparmor = true        # Load no profile into the machine's kernel.
        containerd = {{ snapshotter = "{snapshotter}" }}
        cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "{home}/cni" }}\n""")
    (home / "cni").mkdir(exist_ok=True)
    (home / "cni/pods.conflist").write_text(
        json.dumps(
            {
                "cniVersion": "0.4.0",
                "name": "pods",
                "plugins": [
                    {
                        "type": "bridge",
                        "isDefaultGateway": True,
                        "hairpinMode": True,
                        "ipam": {"type": "host-local", "subnet": f"10.244.{number}.0/24"},
                    }
                ],
            }
        )
    )
    # A bridge otherwise takes the lowest hardware address of its pods, so their gateway would change.
    sh(f"ip link add cni0 address 02:00:00:00:01:0{number} type bridge")
    (home / "kubelet.json").write_text(
        json.dumps(
            {
                "apiVersion": "kubelet.config.k8s.io/v1beta1",
                "kind": "KubeletConfiguration",
                "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
                "authorization": {"mode": "AlwaysAllow"},
                "clusterDNS": [CONTROL],
                "clusterDomain": "cluster.local",
                "resolvConf": "",
                "cgroupDriver": "cgroupfs",
                "failSwapOn": False,
                "volumePluginDir": "/run/flex",
                "protectKernelDefaults": True,
                "oomScoreAdj": 0,
                "maxOpenFiles": 4096,
                # The disk is the machine's: never evict pods or delete images because it fills up.
                "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%"},
                "imageGCHighThresholdPercent": 100,
            }
        )
    )


def add_storage(count: int = 20) -> None:
    """A default storage class. Every node can mount each volume, like a network disk. None is used twice."""
    items: list[Any] = [
        {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "provisioner": "kubernetes.io/no-provisioner",
            "metadata": {
                "name": "lab",
                "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
            },
        }
    ]
    anywhere = {
        "nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]
    }
    for number in range(count):
        (folder := LAB / "volumes" / str(number)).mkdir(parents=True)
        # Unlike hostPath, a local volume obeys fsGroup.
        items.append(
            {
                "apiVersion": "v1",
                "kind": "PersistentVolume",
                "metadata": {"name": f"disk-{number}"},
                "spec": {
                    "storageClassName": "lab",
                    "capacity": {"storage": "1Gi"},
                    "accessModes": ["ReadWriteOnce"],
                    "local": {"path": str(folder)},
                    "nodeAffinity": {"required": anywhere},
                },
            }
        )
    kubectl(
        "create",
        "--validate=false",
        "-f-",
        input=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}),
        check=True,
        stdout=subprocess.DEVNULL,
    )


# Commands


def load(archive: str, *renames: str) -> None:
    for node in settings()["nodes"]:
        images = ["ctr", "-n", "k8s.io", "images"]
        with open(archive, "rb") as file:
            on(node, *images, "import", "-", stdin=file, stdout=subprocess.DEVNULL, check=True)
        for rename in renames:
            names = [f"docker.io/library/{name}" for name in rename.split("=")]
            on(node, *images, "tag", "--force", *names, stdout=subprocess.DEVNULL, check=True)


def own_cgroups() -> dict[str, str]:
    """The caller's folder in each hierarchy of cgroup v1."""
    own = [line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines()]
    return {kind: f"/sys/fs/cgroup/{kind.removeprefix('name=')}{path}" for kind, path in own if kind}


def check() -> None:
    folders = own_cgroups()
    needs = {
        "root": os.geteuid() == 0,
        "writable cgroups of version 1": "memory" in folders and os.access(folders["memory"], os.W_OK),
        "namespaces": subprocess.run([*UNSHARE, "true"], capture_output=True).returncode == 0,
        "micromamba": (TOOLS / "bin/coredns").exists() or shutil.which("micromamba"),
        **{program: shutil.which(program, path=ENV["PATH"]) for program in PROGRAMS},
    }
    if missing := [what for what, is_here in needs.items() if not is_here]:
        raise RuntimeError(f"needs {', '.join(missing)}")


def install() -> None:
    check()
    if not Path("/usr/lib/cni/bridge").exists():
        subprocess.run(["apt-get", "update"], check=True)
        subprocess.run(["apt-get", "install", "-y", "containernetworking-plugins"], check=True)
    if not (TOOLS / "bin/coredns").exists():
        subprocess.run(
            ["micromamba", "create", "-qy", "-p", str(TOOLS), "-c", "conda-forge", *CONDA], check=True
        )


def up(count: int | str = 3, dns_seconds: int | str = 30) -> None:
    if not 1 <= int(count) <= 9:
        raise RuntimeError(f"a cluster has 1 to 9 nodes, not {count}")
    name = "kubelab-" + secrets.token_hex(4)
    folders = {kind: str(Path(folder, name)) for kind, folder in own_cgroups().items()}
    install()
    if (LAB / "lab.json").exists():
        if init_of("control"):
            raise RuntimeError(f"a cluster already runs in {LAB}")
        down()
        shutil.rmtree(LAB)
    started, nodes = time.monotonic(), [f"node{number + 1}" for number in range(int(count))]
    for folder in LAB, LAB / "logs", LAB / "pods":
        folder.mkdir(mode=0o700, parents=True)  # This refuses a folder that is not the lab's.
    (LAB / "lab.json").write_text(json.dumps({"nodes": nodes, "cgroups": folders}))
    try:
        write_control_files(int(dns_seconds))
        start_host("control", [*UNSHARE, *SELF, "control_main"])
        # On a busy machine, each host counts like one process, and not the whole cluster.
        for folder in cgroups():
            if (folder / "cpu.shares").exists():
                (folder / "cpu.shares").write_text(str(1024 * (len(nodes) + 1)))
        wait_for("the API server", (LAB / "api-ready").exists)
        for node in nodes:
            boot(node)
        add_storage()
        wait_for(
            "the nodes",
            lambda: kubectl("get", "nodes", capture_output=True).stdout.count(" Ready") == len(nodes),
        )
        wait_for(
            "the controllers",
            lambda: kubectl("get", "serviceaccount/default", capture_output=True).returncode == 0,
        )
    except BaseException:
        down()
        raise
    print(f"{len(nodes)} nodes are ready after {time.monotonic() - started:.0f} s")


def boot(node: str) -> None:
    if init_of(node):
        raise RuntimeError(f"{node} already runs")
    remove_cgroups(node)  # The kubelet would wait 3 s for each dead container that has left one.
    pid = start_host(
        node, [*enter("control", "--net", "--mount", "--pid"), *UNSHARE, "--cgroup", *SELF, "node_main", node]
    )
    cable = f"ip link add {node} type veth peer name eth0 address 02:00:00:00:00:1{node[-1]} netns {pid}"
    run("sh", "-ec", f"{cable}; ip link set {node} master lan up", check=True)


def cut(node: str) -> None:
    run("ip", "link", "set", node, "nomaster", check=True)


def mend(node: str) -> None:
    run("ip", "link", "set", node, "master", "lan", check=True)


def off(node: str) -> None:
    run("ip", "link", "delete", node, check=True)  # First, so that no peer sees the sockets close.
    stop_host(node)


def down() -> None:
    if not (LAB / "lab.json").exists():
        return
    stop_host("control")
    remove_cgroups()


if __name__ == "__main__":
    public: list[Any] = [check, install, up, load, kubectl, run, on, cut, mend, off, boot, down]
    commands = {function.__name__: function for function in public}
    if os.getpid() == 1:  # These change mounts and the network, so they run only in new namespaces.
        commands.update(control_main=control_main, node_main=node_main)
    if len(sys.argv) < 2 or sys.argv[1] not in commands:
        sys.exit(__doc__)
    try:
        sys.exit(getattr(commands[sys.argv[1]](*sys.argv[2:]), "returncode", 0))
    except (RuntimeError, ValueError, OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"kubelab: {error}")

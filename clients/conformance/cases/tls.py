"""Secrets and HTTPS."""

import shutil
import socket
import ssl
import subprocess
import time

from members import DEADLINE, background, eventually, gms
from world import SOON, T


def test_https_with_a_secret_works(w):
    flags, variables = w.tls()
    job = w.client(f"https://{w.member(*flags).http}", **variables).role().running()
    job.send("finish")
    job.next("started", SOON)


def test_http_with_a_secret_works(w):
    flags, variables = w.tls()
    member = w.member(*flags[:2])
    w.client(f"http://{member.http}", GMS_HTTP_SECRET=variables["GMS_HTTP_SECRET"]).role().running()


def test_a_wrong_secret_is_refused(w):
    flags, variables = w.tls()
    at = f"https://{w.start_member(*flags).http}"
    (wrong := w.folder / "wrong").write_text("wrong-horse-battery\n")
    assert w.client(at, **{**variables, "GMS_HTTP_SECRET": wrong}).role().outcome() == "refused -"


def test_a_certificate_must_be_from_the_ca_and_for_the_host(w):
    flags, variables = w.tls()
    member = w.member(*flags)
    (other := w.folder / "other").mkdir()
    gms("certs", "ca", "--out", other)
    gms("certs", "member", "far", "--host", "far.invalid", "--ca", w.folder, "--out", other)
    files = ("--http-cert", other / "far.pem", "--http-key", other / "far.key")
    misnamed = w.member("--join", member.addr, *flags[:2], *files)
    jobs = [
        w.client(f"https://{member.http}", **{**variables, "GMS_HTTP_CA": other / "ca.pem"}).role(),
        w.client(f"https://{member.http}", GMS_HTTP_SECRET=variables["GMS_HTTP_SECRET"]).role(),
        w.client(f"https://{misnamed.http}", **variables).role(),
    ]
    # The client may give up or keep trying, but it has to say what is wrong.
    eventually(
        lambda: all(job.has("started") or job.has("ended") or job.adapter.warnings() for job in jobs), 0.1
    )
    time.sleep(T / 5)
    assert not any(job.has("started") for job in jobs), "the client trusted a wrong certificate"


def write_old_certificate(w):
    """Writes old.pem for the key of `w.tls()`. It expires within a second."""
    w.need("openssl", shutil.which("openssl"))
    (w.folder / "names").write_text("subjectAltName=IP:127.0.0.1\nauthorityKeyIdentifier=keyid\n")
    for command in (
        "req -new -key web.key -subj /CN=web -out request",
        "x509 -req -in request -extfile names -CA ca.pem -CAkey ca.key -set_serial 2 -days 0 -out old.pem",
    ):
        subprocess.run(["openssl", *command.split()], cwd=w.folder, check=True, capture_output=True)


def test_an_expiry_is_named_once(w):
    flags, variables = w.tls()
    write_old_certificate(w)
    member = w.member(*flags[:2], "--http-cert", w.folder / "old.pem", *flags[4:])
    # The second member is down, so every client keeps trying.
    job = w.client(f"https://{member.http}", f"unix:{w.folder}/absent", **variables).role()

    def named():
        return [line for line in job.adapter.warnings() if "expired" in line]

    eventually(named, 0.1)
    # A text with the current time would be new in each of these seconds.
    time.sleep(3)
    # One line may pass the member over, and one may sum up the outage.
    assert len(named()) <= 2, "the client repeats itself"
    assert all("renew the member's --http-cert" in line for line in named()), "the advice is wrong"
    (w.folder / "web.pem").replace(w.folder / "old.pem")
    job.running()


def test_an_expired_certificate_is_passed_over(w):
    flags, variables = w.tls()
    write_old_certificate(w)
    # A bare TLS server shows what the client sends.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(w.folder / "old.pem", w.folder / "web.key")
    # This takes seconds, in which the certificate expires.
    member = w.member(*flags)

    def first_request(server):
        try:
            with context.wrap_socket(server.accept()[0], server_side=True) as connection:
                return connection.recv(4096)
        except (ssl.SSLError, ConnectionError):
            return b""

    with socket.create_server(("127.0.0.1", 0)) as server:
        request = background(first_request, server)
        places = f"https://127.0.0.1:{server.getsockname()[1]}", f"https://{member.http}"
        w.client(*places, **variables).role().running()
        assert not request.result(DEADLINE), "the client sent its secret to an expired certificate"

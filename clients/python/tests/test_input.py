"""Files as editors save them, lists as people type them, and hostile text."""

import os
import textwrap
from unittest import mock

from gms_client import Client, Refused, Unavailable
from support import Case, gms


class Input(Case):
    def test_files_are_read_as_editors_save_them(self):
        folder, secret = self.folder, self.secret_file()
        gms("certs", "ca", "--out", folder)
        gms("certs", "member", "m1", "--host", "127.0.0.1", "--ca", folder, "--out", folder)
        certificate = ("--http-cert", folder / "m1.pem", "--http-key", folder / "m1.key")
        at = "https://" + self.member("--http-secret", secret, *certificate).http
        texts = {file: textwrap.indent(file.read_text(), "  ") for file in (secret, folder / "ca.pem")}
        for encoding in ("utf-8-sig", "utf-16"):
            for file, text in texts.items():
                file.write_bytes(text.replace("\n", "\r\n").encode(encoding))
            with mock.patch.dict(os.environ, GMS_HTTP_SECRET=str(secret)):
                self.assertTrue(self.is_free(self.client(at, tls=folder / "ca.pem")))

    def test_huge_endless_and_empty_files_are_refused(self):
        with (self.folder / "huge").open("wb") as file:
            file.truncate(3 << 30)
        os.mkfifo(self.folder / "fifo")
        (self.folder / "empty").touch()
        causes = {"huge": "larger than 16 MiB", "empty": "no certificate|one line"}
        for name in ("huge", "empty", "fifo", "/dev/zero", "."):
            for variable in ("GMS_HTTP_SECRET", "GMS_HTTP_CA"):
                with mock.patch.dict(os.environ, {variable: str(self.folder / name)}):
                    cause = causes.get(name, "not a plain file")
                    self.assertRaisesRegex(ValueError, cause, Client, "https://127.0.0.1:1")

    def test_lists_take_any_usual_separator(self):
        for separator in (",", "; ", " ", "\n"):
            client = Client(f"unix:{self.folder}/a b{separator}unix:{self.folder}/c{separator}")
            self.assertRaisesRegex(Unavailable, "/a b: .*/c: ", client.members)

    def test_errors_escape_control_characters(self):
        for error in (Refused, Unavailable):
            self.assertEqual(str(error("é\x1b\n\x7f\u202e")), r"é\u001b\n\u007f\u202e")

"""Deadlines use a clock that counts sleep, and never steps back."""

import runpy
import time
import unittest
from unittest import mock

from gms_client import _system


class Clock(unittest.TestCase):
    def test_each_system_has_the_clock_of_its_members(self) -> None:
        for platform, clock in ("linux", time.CLOCK_BOOTTIME), ("darwin", time.CLOCK_MONOTONIC_RAW):
            with mock.patch("sys.platform", platform):
                self.assertEqual(runpy.run_path(_system.__file__)["_CLOCK"], clock)

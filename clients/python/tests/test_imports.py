"""The package's modules import each other in one direction only, even for types."""

import re
import unittest
from graphlib import TopologicalSorter
from pathlib import Path

import gms_client


class Imports(unittest.TestCase):
    def test_imports_have_no_cycle(self) -> None:
        files = Path(gms_client.__file__).parent.glob("*.py")
        imports = {it.stem: re.findall(r"from \.(?: import )?(\w+)", it.read_text()) for it in files}
        self.assertCountEqual(TopologicalSorter(imports).static_order(), imports)

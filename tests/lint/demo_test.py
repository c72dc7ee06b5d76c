"""Checks that docs/demo.html lists the checksums of its present sources."""

import hashlib
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
DIRECTORIES = ("tools/vxs/web/page", "tests/system/web/demo")

present = {(hashlib.sha256(path.read_bytes()).hexdigest(), str(path.relative_to(ROOT)))
           for directory in DIRECTORIES for path in (ROOT / directory).iterdir()
           if re.fullmatch(r"\w+\.(js|css|html|svg)", path.name)}
listed = set(re.findall(r"^([0-9a-f]{64})  (\S+)$", (ROOT / "docs/demo.html").read_text("utf-8"), re.MULTILINE))
if changed := sorted({name for _, name in present ^ listed}):
    sys.exit(f"docs/demo.html is out of date: {', '.join(changed)} changed\n"
             "hint: build vxs, and run tests/system/web/run record docs/demo.html")

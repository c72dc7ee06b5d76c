"""Runs clang-tidy on several files at once, because it spends most of its time in their common headers."""

import os
import re
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

CONFIGURATION = Path(__file__).resolve().parents[2] / ".clang-tidy"


def tidy(program: str, name: str, flags: Sequence[str], files: Sequence[Path], *options: str) -> tuple[bool, str]:
    """Returns whether there are no findings, and the output. File-local names must be unique among the files."""
    lines: dict[str, str] = {}
    for file in files:
        # Sources are concatenated rather than included, because some checks apply only to the main file.
        text = f'#include "{file}"' if file.suffix == ".hh" else file.read_text()
        lines |= {f"{file}:{number}": line for number, line in enumerate(text.split("\n"), 1)}
    with tempfile.NamedTemporaryFile("w", suffix=".cc") as unit:
        print(*lines.values(), sep="\n", file=unit, flush=True)
        result = subprocess.run(
            [program, "--quiet", "--warnings-as-errors=*", f"--config-file={CONFIGURATION}", *options, unit.name,
             "--", *flags],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            env={"GLIBC_TUNABLES": "glibc.malloc.hugetlb=1"} | os.environ)
    origins = list(lines)
    output = re.sub(re.escape(unit.name) + r":(\d+)", lambda match: origins[int(match[1]) - 1], result.stdout)
    return result.returncode == 0, f"clang-tidy {name}\n" + re.sub(r"\d+ warnings? generated[.]\n", "", output)

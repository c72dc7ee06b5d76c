"""Checks that the packaging metadata matches the tree.

- Every file that appears to come from another project has its own paragraph in debian/copyright.
  The signs are a copyright or licence notice, minified code, the file type and the directory name.
- Every pattern in debian/copyright matches a file.
- The Debian changelog and the RPM spec file have the version of the CMake project, and the dates of
  CHANGELOG.md.
- No guide selects a package with a wildcard, which can match several versions or distributions.
"""

import datetime
import fnmatch
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
COPYRIGHT = "tools/packaging/debian/copyright"
# The project's own files that quote a notice or describe third-party code.
OWN = {"LICENSE", COPYRIGHT, "tests/lint/packaging_test.py", "tests/system/web/demo/template.html",
       *(f"tools/vxs/web/third_party/{name}" for name in ("README.md", "bundle", "jsconfig.json"))}

# Archives that tests/system/host/record and the scripts in those directories create.
OWN_PATTERNS = ("tests/recordings/*.xz", "tests/integration/daemon/update/releases/*.tar.gz",
                "tests/integration/samples/*.tar.xz")

NOTICE = re.compile(
    r"copyright\s+(\(c\)|©|\d{4})|©\s*\d{4}|spdx-(license|filecopyright)|@license|licensed under the"
    r"|permission is hereby granted|redistribution and use in|general public license", re.IGNORECASE)
NAME = re.compile(
    r"(^|/)(third[_-]?party|vendor|node_modules)/|(^|/)(LICEN[CS]E|COPYING|NOTICE)[^/]*$"
    r"|\.(woff2?|[ot]tf|eot|wasm|jar|so|a|zip|tar|t?gz|xz)$")
SCRIPT = (".js", ".mjs", ".css")
MINIFIED_LINE = 500
VERSIONS = {
    "CMakeLists.txt": r"^project\(.* VERSION (\S+)",
    "tools/packaging/debian/changelog": r"\Avxenstored \((.+)-\d+\)",
    "tools/packaging/vxenstored.spec": r"^Version: (\S+)",
}
# The entries of each changelog, and the format of their dates.
CHANGELOGS = {
    "CHANGELOG.md": (r"^## (?P<version>\S+) - (?P<date>[\d-]+)$", "%Y-%m-%d"),
    "tools/packaging/debian/changelog":
        (r"^vxenstored \((?P<version>[^-]+)(?s:.*?)>  \w+, (?P<date>.{11})", "%d %b %Y"),
    "tools/packaging/vxenstored.spec": (r"^\* \w+ (?P<date>.{11}) .* - (?P<version>[^-]+)-\d+$", "%b %d %Y"),
}
GUIDE = re.compile(r"README\.md|docs/.*\.(md|\d)|tools/packaging/static/README")
PACKAGE_WILDCARD = re.compile(r"vxenstored[-_]\*|vxenstored[\w.-]*\*[\w.*-]*\.(deb|rpm|tar\.gz)")


def third_party_sign(name):
    """Returns the reason why a file appears to come from another project, or None."""
    if NAME.search(name):
        return "its name"
    text = (ROOT / name).read_text(errors="replace")
    if notice := NOTICE.search(text):
        return f"the text '{notice[0]}'"
    if name.endswith(SCRIPT) and any(len(line) > MINIFIED_LINE for line in text.splitlines()):
        return "minified code"
    return None


def release_dates(name):
    """Returns the date of each released version in a changelog."""
    pattern, date_format = CHANGELOGS[name]
    return {entry["version"]: datetime.datetime.strptime(entry["date"], date_format).date()
            for entry in re.finditer(pattern, (ROOT / name).read_text(), re.MULTILINE)}


def check():
    """Yields an error message for each problem."""
    listing = subprocess.check_output([ROOT / "tools/dev/list-files"], text=True)
    names = {name for name in listing.split("\0") if (ROOT / name).is_file()}
    fields = re.findall(r"^Files:(.*(?:\n .*)*)", (ROOT / COPYRIGHT).read_text(), re.MULTILINE)
    declared = set()
    for pattern in " ".join(fields).split():
        matches = fnmatch.filter(names, pattern)
        if not matches:
            yield f"{COPYRIGHT}: no file matches {pattern}"
        if pattern != "*":
            declared.update(matches)
    own = OWN.union(*(fnmatch.filter(names, pattern) for pattern in OWN_PATTERNS))
    for name in sorted(names - declared - own):
        if sign := third_party_sign(name):
            yield f"{name}: {sign} suggests third-party code: add a paragraph to {COPYRIGHT}"

    versions = {name: re.search(pattern, (ROOT / name).read_text(), re.MULTILINE)[1]
                for name, pattern in VERSIONS.items()}
    if len(set(versions.values())) > 1:
        yield f"the versions differ: {versions}"
    for name in CHANGELOGS:
        dates = release_dates(name)
        for version, date in release_dates("CHANGELOG.md").items():
            if dates.get(version) != date:
                yield f"{name}: expected an entry for {version} on {date}, as in CHANGELOG.md"

    for name in sorted(filter(GUIDE.fullmatch, names)):
        for wildcard in PACKAGE_WILDCARD.finditer((ROOT / name).read_text()):
            yield f"{name}: {wildcard[0]} can match several packages: write VERSION instead"


errors = list(check())
for error in errors:
    print(error)
sys.exit(1 if errors else 0)

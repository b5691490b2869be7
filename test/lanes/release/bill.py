"""Checks an unpacked release's bill against CycloneDX's schema and the packages on disk."""
import json
import subprocess
import sys
from pathlib import Path

from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator

top = Path(sys.argv[1])
text = (top / "bom.cdx.json").read_text()
validator = JsonStrictValidator(SchemaVersion.V1_6)
error = validator.validate_str(text)
assert error is None, error
assert validator.validate_str(text.replace("SHA-512", "SHA-513", 1)) is not None

node = subprocess.check_output([top / "node_modules/.bin/node", "-p", "process.versions.node"])
found = {("node_modules/node", node.decode().strip())}
for pattern in ("**/node_modules/*", "**/node_modules/@*/*", "bundled/*"):
    for file in top.glob(f"{pattern}/package.json"):
        found.add((str(file.parent.relative_to(top)), json.loads(file.read_text())["version"]))
listed = {(one["bom-ref"], one["version"]) for one in json.loads(text)["components"]}
assert found == listed, found ^ listed
assert "node_modules/node/LICENSE" in (top / "THIRD-PARTY.md").read_text()
assert "bundled/preact/LICENSE" in (top / "THIRD-PARTY.md").read_text()

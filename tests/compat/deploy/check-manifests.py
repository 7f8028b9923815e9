"""Validates each YAML document against the schema for its Kubernetes kind: check-manifests.py SCHEMAS FILE …"""

import json
import sys

import jsonschema
import yaml

# The file has no schemas for these kinds. "npm run interop -- chart" validates them with an API server.
UNCHECKED = {"Certificate", "ConfigMap", "Issuer", "ServiceAccount"}

with open(sys.argv[1]) as file:
    schemas = json.load(file)
problems = []
for path in sys.argv[2:]:
    with open(path) as file:
        for document in yaml.safe_load_all(file):
            kind = f"{document['apiVersion']} {document['kind']}"
            if document["kind"] in UNCHECKED:
                continue
            schema = {"$ref": schemas["kinds"][kind], "$defs": schemas["$defs"]}
            for error in jsonschema.Draft202012Validator(schema).iter_errors(document):
                problems.append(f"{path}: {kind}: {'.'.join(map(str, error.absolute_path))}: {error.message}")
print("\n".join(problems))
sys.exit(1 if problems else 0)

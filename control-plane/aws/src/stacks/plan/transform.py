"""Expands a SAM template with AWS's translator. Reads a JSON request from stdin, and writes {"Ok": template} or {"Err": message}."""

import json
import resource
import sys
from importlib import import_module
from types import SimpleNamespace
from typing import Any


def translate(template: dict[str, Any], parameters: dict[str, Any]) -> dict[str, Any]:
    # The add-on provides these modules; the type checker does not have them.
    transform = import_module("samtranslator.translator.transform").transform
    exceptions = import_module("samtranslator.model.exceptions")
    # The translator bundles AWS's managed policies, and would query IAM for other names.
    no_policies = SimpleNamespace(load=dict)
    try:
        return {"Ok": transform(template, parameters, no_policies)}
    except exceptions.InvalidDocumentException as error:
        return {"Err": " ".join(problem.message for problem in [error, *error.causes])}


def main() -> None:
    request = json.load(sys.stdin)
    # Ends this process even if the control node dies first.
    resource.setrlimit(resource.RLIMIT_CPU, (request["seconds"], request["seconds"]))
    try:
        response = translate(request["template"], request["parameters"])
    except ImportError as error:
        response = {"Err": f"the SAM translator cannot be loaded ({error}); run `sluice addon install sam` on each control node"}
    except MemoryError:
        response = {"Err": "the SAM translator exceeded its memory limit; split the template"}
    except Exception as error:  # noqa: BLE001
        # The exception's text could quote a NoEcho parameter.
        response = {"Err": f"the SAM translator failed with {type(error).__name__}; check the template with `sam validate --lint`"}
    sys.stdout.write(json.dumps(response, separators=(",", ":")))


main()

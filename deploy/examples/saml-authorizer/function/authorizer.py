"""A Lambda authorizer for `Authorization: SAML BASE64`, where the value is a signed SAML 2.0 bearer assertion."""

import base64
import os
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from signxml.verifier import SignatureConfiguration, XMLVerifier

SAML = "urn:oasis:names:tc:SAML:2.0:assertion"
NAMESPACES = {"": SAML}
BEARER = "urn:oasis:names:tc:SAML:2.0:cm:bearer"
CLOCK_SKEW = timedelta(seconds=60)
CERTIFICATE = Path(__file__).with_name("idp.pem").read_text()
ISSUER = os.environ["SAML_ISSUER"]
AUDIENCE = os.environ["SAML_AUDIENCE"]
RECIPIENT = os.environ["SAML_RECIPIENT"]


def require(condition: object, problem: str) -> None:
    if not condition:
        raise ValueError(problem)


def text_of(element: Any) -> str:
    """Joins all text nodes, so that an XML comment cannot truncate a value."""
    return "" if element is None else "".join(element.itertext()).strip()


def is_current(element: Any) -> bool:
    now, start, end = datetime.now(UTC), element.get("NotBefore"), element.get("NotOnOrAfter")
    has_started = start is None or datetime.fromisoformat(start) <= now + CLOCK_SKEW
    return has_started and end is not None and now - CLOCK_SKEW < datetime.fromisoformat(end)


def verify(document: bytes) -> str:
    """Returns the subject of a valid assertion."""
    result: Any = XMLVerifier().verify(document, x509_cert=CERTIFICATE, expect_config=SignatureConfiguration(location="./"))
    # Read only the signed element: anyone can add content to the rest of the document.
    assertion = result.signed_xml
    require(assertion.tag == f"{{{SAML}}}Assertion", "the signed element is not an assertion")
    require(text_of(assertion.find("Issuer", NAMESPACES)) == ISSUER, "wrong issuer")
    conditions = assertion.find("Conditions", NAMESPACES)
    require(conditions is not None and is_current(conditions), "expired or not yet valid")
    restrictions = conditions.findall("AudienceRestriction", NAMESPACES)
    require(len(restrictions) == len(conditions.findall("*")), "unsupported condition, such as OneTimeUse")
    require(restrictions and all(AUDIENCE in map(text_of, one.findall("Audience", NAMESPACES)) for one in restrictions), "wrong audience")
    confirmations = assertion.findall(f"Subject/SubjectConfirmation[@Method='{BEARER}']/SubjectConfirmationData", NAMESPACES)
    require(any(is_current(data) and data.get("Recipient") == RECIPIENT for data in confirmations), "no valid bearer confirmation")
    subject = text_of(assertion.find("Subject/NameID", NAMESPACES))
    require(subject, "no subject")
    return subject


def handler(event: dict[str, str], context: object) -> dict[str, object]:
    try:
        scheme, _, token = event["authorizationToken"].partition(" ")
        require(scheme.lower() == "saml", "wrong authorization scheme")
        subject = verify(base64.b64decode(token, validate=True))
    except Exception as error:  # noqa: BLE001
        print(f"assertion rejected: {error!r:.200}")
        # The gateway responds to exactly this message with 401.
        raise PermissionError("Unauthorized") from None
    statement = {"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": event["methodArn"]}
    return {"principalId": subject, "policyDocument": {"Version": "2012-10-17", "Statement": [statement]}}

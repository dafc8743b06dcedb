"""Certificate Manager. The cluster has no ACME issuer, so no directory is contacted."""

import ssl

import pytest
from cryptography import x509
from edge_support import import_certificate
from harness import error_of, eventually
from secure_cluster import start_control_nodes
from tls_support import Edge, new_domain_name


@pytest.fixture(scope="module")
def edge(cluster, tmp_path_factory):
    return Edge(cluster, tmp_path_factory.mktemp("acm"))


@pytest.fixture(scope="module")
def acm(cluster):
    return cluster.client("acm")


def listed(acm, **filters):
    pages = acm.get_paginator("list_certificates").paginate(**filters, PaginationConfig={"PageSize": 3})
    return {summary["CertificateArn"]: summary for page in pages for summary in page["CertificateSummaryList"]}


def served_serial(edge, name):
    with edge.connect(name) as connection:
        return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True)).serial_number


def test_an_imported_certificate_is_described_served_and_replaced(edge, acm, apigateway):
    name = new_domain_name()
    first, second = edge.authority.issue(name), edge.authority.issue(name)
    key = {"CertificateArn": import_certificate(acm, first, Tags=[{"Key": "team", "Value": "a"}])}
    domain = apigateway.create_domain_name(domainName=name, regionalCertificateArn=key["CertificateArn"])
    detail = acm.describe_certificate(**key)["Certificate"]
    expected = {"DomainName": name, "Status": "ISSUED", "Type": "IMPORTED", "KeyAlgorithm": "EC_prime256v1", "InUseBy": [domain["domainNameArn"]]}
    assert expected.items() <= detail.items() and detail["NotAfter"] == first.certificate.not_valid_after_utc
    assert int(detail["Serial"].replace(":", ""), 16) == first.certificate.serial_number == served_serial(edge, name)
    assert listed(acm, CertificateStatuses=["ISSUED"], Includes={"keyTypes": ["EC_prime256v1"]})[key["CertificateArn"]]["InUse"]
    assert key["CertificateArn"] not in listed(acm, Includes={"keyTypes": ["RSA_2048"]})
    assert members_of(acm.get_certificate(**key)) == {"Certificate": first.pem, "CertificateChain": edge.authority.pem}
    assert error_of(acm.export_certificate, **key, Passphrase=b"secret")[1] == "UnknownOperationException"

    _, code, message = error_of(acm.import_certificate, **key, Certificate=second.pem, PrivateKey=first.key_pem)
    assert code == "ValidationException" and "key" in message and first.key_pem[30:60] not in message
    assert served_serial(edge, name) == first.certificate.serial_number
    import_certificate(acm, second, **key)
    assert served_serial(edge, name) == second.certificate.serial_number

    acm.add_tags_to_certificate(**key, Tags=[{"Key": "tier", "Value": "1"}, {"Key": "old"}])
    acm.remove_tags_from_certificate(**key, Tags=[{"Key": "team", "Value": "other"}, {"Key": "old"}])
    assert acm.list_tags_for_certificate(**key)["Tags"] == [{"Key": "team", "Value": "a"}, {"Key": "tier", "Value": "1"}]
    assert error_of(acm.delete_certificate, **key)[1] == "ResourceInUseException"
    apigateway.delete_domain_name(domainName=name)
    acm.delete_certificate(**key)
    assert error_of(acm.describe_certificate, **key)[1] == "ResourceNotFoundException"


def members_of(response):
    return {name: value for name, value in response.items() if name != "ResponseMetadata"}


def test_a_requested_certificate_is_pending_until_it_is_issued(edge, acm):
    name = new_domain_name()
    request = {"DomainName": name, "SubjectAlternativeNames": [f"a.{name}", name], "IdempotencyToken": "once"}
    key = members_of(acm.request_certificate(**request))
    assert members_of(acm.request_certificate(**request)) == key
    detail = acm.describe_certificate(**key)["Certificate"]
    assert (detail["Status"], detail["SubjectAlternativeNames"]) == ("PENDING_VALIDATION", [name, f"a.{name}"])
    assert error_of(acm.get_certificate, **key)[1] == "RequestInProgressException"
    identity = edge.authority.issue(name)
    assert "ACME" in error_of(acm.import_certificate, **key, Certificate=identity.pem, PrivateKey=identity.key_pem)[2]
    acm.delete_certificate(**key)


@pytest.mark.parametrize(
    ("members", "text"),
    [
        ({"DomainName": "*.example.test"}, "DNS-01"),
        ({"KeyAlgorithm": "RSA_2048"}, "EC_prime256v1"),
        ({"Options": {"Export": "ENABLED"}}, "never exports"),
        ({"Options": {"CertificateTransparencyLoggingPreference": "DISABLED"}}, "transparency"),
        ({"CertificateAuthorityArn": "arn:aws:acm-pca:us-east-1:000000000000:certificate-authority/1"}, "CertificateAuthorityArn"),
    ],
)
def test_a_request_that_acme_cannot_satisfy_is_rejected(acm, members, text):
    _, code, message = error_of(acm.request_certificate, **{"DomainName": "a.example.test", **members})
    assert code == "ValidationException" and text in message, message


def test_a_development_cluster_signs_a_certificate_with_a_validation_method(edge, acm):
    name = new_domain_name()
    key = members_of(acm.request_certificate(DomainName=name, SubjectAlternativeNames=[f"a.{name}"], ValidationMethod="DNS"))
    acm.get_waiter("certificate_validated").wait(**key, WaiterConfig={"Delay": 0.1, "MaxAttempts": 300})
    detail = acm.describe_certificate(**key)["Certificate"]
    assert detail["Status"] == "ISSUED"
    assert [option["ResourceRecord"]["Type"] for option in detail["DomainValidationOptions"]] == ["CNAME", "CNAME"]
    edge.cluster.client("apigatewayv2").create_domain_name(DomainName=name, DomainNameConfigurations=[key])
    context = ssl.create_default_context(cadata=acm.get_certificate(**key)["CertificateChain"])
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    with edge.connect(name, context) as connection:
        assert ("DNS", f"a.{name}") in connection.getpeercert()["subjectAltName"]


def test_other_clusters_sign_no_certificate(tmp_path):
    with start_control_nodes(tmp_path, "--plaintext") as nodes:
        acm = nodes.client("acm", nodes.create_user("ci", "deployer"))
        key = members_of(acm.request_certificate(DomainName="a.example.test", ValidationMethod="DNS"))

        def has_failed():
            assert "no certificate authority is configured" in error_of(acm.get_certificate, **key)[2]

        eventually(has_failed)
        (option,) = acm.describe_certificate(**key)["Certificate"]["DomainValidationOptions"]
        assert (option["ValidationStatus"], option["ResourceRecord"]["Type"]) == ("PENDING_VALIDATION", "CNAME")

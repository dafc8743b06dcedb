//! Loads identities whose files are damaged, mixed up or outdated.

use std::{
    fs,
    time::{Duration, SystemTime},
};

use tempfile::TempDir;

use super::*;
use crate::{Authority, NodeNames, Trust, ca_bundle, certificate_request};

/// Saves the identity of node `n1`, with an expired certificate that `issuer` has signed for `subject`.
fn save(role: NodeRole, issuer: &Authority, subject: &str, ca_pem: &str) -> TempDir {
    let (key, request) = certificate_request().unwrap();
    let until = SystemTime::now() - Duration::from_secs(60);
    let signed = issuer.sign_until(&request, &NodeNames { role, node_id: subject, hosts: &[] }, until).unwrap();
    let trust = Trust::Tls { ca_pem: ca_pem.to_owned(), credentials: Credentials::new(&signed.pem, key).unwrap() };
    let directory = tempfile::tempdir().unwrap();
    Identity { trust, ..Identity::plaintext("c1", role, "n1") }.save(directory.path()).unwrap();
    directory
}

#[test]
fn a_flipped_bit_is_harmless_or_reported_with_its_file_and_the_repair() {
    let authority = Authority::make("c1").unwrap().0;
    let directory = save(NodeRole::Data, &authority, "n1", authority.ca_pem());
    for name in ["node.pem", "ca.pem"] {
        let path = directory.path().join(name);
        let intact = fs::read(&path).unwrap();
        for index in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[index] ^= 1 << (index % 8);
            fs::write(&path, damaged).unwrap();
            match Identity::load(directory.path()) {
                Ok(identity) => {
                    let Trust::Tls { ca_pem, credentials } = identity.unwrap().trust else { panic!("no TLS") };
                    let verified = tls::verify_issuer(&ca_pem, &credentials.certificate_der().into());
                    assert!(verified.is_ok(), "byte {index} of {name}: {verified:?}");
                }
                Err(error) => {
                    let message = error.to_string();
                    assert!(message.contains(path.to_str().unwrap()), "byte {index} of {name}: {message}");
                    assert!(message.contains("join it again"), "byte {index} of {name}: {message}");
                }
            }
        }
        fs::write(&path, intact).unwrap();
    }
}

#[test]
fn an_expired_certificate_loads_in_every_phase_of_a_rotation_but_a_foreign_one_does_not() {
    let old = Authority::make("c1").unwrap().0;
    let new = Authority::with_name("c1", "v1").unwrap().0;
    let namesake = Authority::make("c1").unwrap().0;
    let foreign = Authority::make("c2").unwrap().0;
    let both = ca_bundle::encode(2, &[new.ca_pem(), old.ca_pem()]);
    for (case, issuer, subject, ca_pem, expected) in [
        ("no rotation", &old, "n1", old.ca_pem(), [true, true]),
        ("before the switch", &old, "n1", both.as_str(), [true, true]),
        ("after the switch", &new, "n1", both.as_str(), [true, true]),
        ("skipped by a rotation", &old, "n1", new.ca_pem(), [false, true]),
        ("interrupted rejoin", &new, "n1", old.ca_pem(), [false, true]),
        ("another node", &old, "n2", old.ca_pem(), [false, false]),
        ("another CA with the same name", &namesake, "n1", old.ca_pem(), [false, false]),
        ("another cluster's certificate", &foreign, "n1", old.ca_pem(), [false, false]),
        ("another cluster's CA", &old, "n1", foreign.ca_pem(), [false, false]),
    ] {
        let loads = |role| Identity::load(save(role, issuer, subject, ca_pem).path()).is_ok();
        assert_eq!([NodeRole::Control, NodeRole::Data].map(loads), expected, "{case}");
    }
}

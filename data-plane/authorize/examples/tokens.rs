//! Measures JWT verification with a cached key: `cargo run --release -p sluice-authorize --example tokens`.

#![expect(clippy::print_stdout, reason = "the figure is what this is for")]

use std::{
    hint::black_box,
    time::{Instant, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::{rand::SystemRandom, rsa, signature};
use sluice_authorize::{Keys, Token};

/// A private key used only to sign test tokens.
const SECRET: &[u8] = include_bytes!("../../../tests/data/issuer.pk8");
/// The claims of a typical Cognito ID token.
const CLAIMS: &str = r#"{"sub": "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee", "cognito:groups": ["admin"], "email_verified": true,
"iss": "https://cognito-idp.eu-west-1.amazonaws.com/eu-west-1_AbCdEf123", "cognito:username": "me", "aud": "1example23456789",
"event_id": "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee", "token_use": "id", "auth_time": 1, "exp": 3600, "iat": 1, "email": "me@example.com"}"#;
const TIMES: u32 = 20_000;

fn main() {
    let pair = rsa::KeyPair::from_pkcs8(SECRET).expect("the key of the tests is one");
    let public = rsa::PublicKeyComponents::<Vec<u8>>::from(pair.public());
    let [n, e] = [&public.n, &public.e].map(|number| URL_SAFE_NO_PAD.encode(number));
    let keys =
        Keys::read(format!(r#"{{"keys": [{{"kty": "RSA", "kid": "one", "n": "{n}", "e": "{e}"}}]}}"#).as_bytes());
    let key = keys.and_then(|keys| keys.find("one")).expect("the set has this key");
    let text = [r#"{"alg": "RS256", "kid": "one"}"#, CLAIMS].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    let mut signed = vec![0; pair.public().modulus_len()];
    pair.sign(&signature::RSA_PKCS1_SHA256, &SystemRandom::new(), text.as_bytes(), &mut signed).expect("it can sign");
    let token = format!("{text}.{}", URL_SAFE_NO_PAD.encode(signed));
    let began = Instant::now();
    for _ in 0..TIMES {
        let token = Token::read(black_box(&token)).expect("it is a token");
        black_box(token.verify(&key, UNIX_EPOCH, |_| true)).expect("it is good");
    }
    println!("{:.1} µs per token          goal <= 60", began.elapsed().as_secs_f64() * 1e6 / f64::from(TIMES));
}

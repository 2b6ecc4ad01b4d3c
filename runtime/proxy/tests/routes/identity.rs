//! Tokens, JWTs, the headers that carry a client's name, and whose requests a rate limit counts.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as P256, EcdsaKeyPair, Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::gateway::{Gateway, run};
use super::origin::Answer;

pub(super) const SECRET: &str = "0123456789abcdef0123456789abcdef";
/// A public key, its modulus, and tokens for `ann` with RS256 and PS256. OpenSSL made them.
const RSA: &str = include_str!("rsa.json");

pub(super) fn encoded(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// A token for `ann`. `changes` replaces its claims, and removes those that are null.
pub(super) fn jwt(header: &Value, changes: &Value, sign: impl FnOnce(&[u8]) -> Vec<u8>) -> String {
    let mut claims =
        json!({ "iss": "login", "aud": "shop", "sub": "ann", "exp": 4_102_444_800_u64, "team": "red" });
    let fields = claims.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    let signed = format!("{}.{}", encoded(header.to_string()), encoded(claims.to_string()));
    format!("{signed}.{}", encoded(sign(signed.as_bytes())))
}

pub(super) fn with_secret(secret: &[u8], changes: &Value) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
    jwt(&json!({ "alg": "HS256" }), changes, |text| hmac::sign(&key, text).as_ref().to_vec())
}

/// An issuer, and a route with its name.
pub(super) fn issuer(name: &str, key: &str) -> String {
    format!(
        "[jwt.{name}]\nissuer = 'login'\naudience = 'shop'\n{key}\n\
         [[route]]\nname = '{name}'\npath = '/{name}'\nauth = 'jwt.{name}'\nto.service = 'api'\n"
    )
}

/// The client that the instance is told of, or the reason of the refusal.
async fn verdict(gateway: &Gateway, route: &str, token: &str) -> String {
    let answer = gateway.send(&format!("GET /{route}"), &[&format!("authorization: Bearer {token}")]).await;
    if answer.status == 200 {
        return answer.json["headers"]["synod-client"].as_str().unwrap().to_owned();
    }
    assert_eq!(answer.error(), "401 invalid_token not_executed");
    answer.json["error"].as_str().unwrap().replace("the token is refused: ", "")
}

#[test]
fn a_jwt_needs_its_claims_and_a_time_in_which_it_is_valid() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        gateway.apply(&issuer("a", &format!("secret = '{SECRET}'"))).await;
        for (changes, expected) in [
            (json!({}), "ann"),
            (json!({ "aud": ["other", "shop"], "sub": "Zoë" }), "Zoë"),
            (json!({ "sub": 42 }), "42"),
            (json!({ "sub": 4.2 }), "it lacks"),
            (json!({ "exp": 1_000 }), "it has expired"),
            (json!({ "nbf": 4_102_444_000_u64 }), "it is not valid yet"),
            (json!({ "iss": "other" }), "it has another issuer"),
            (json!({ "aud": "other" }), "it is for another audience"),
            (json!({ "exp": null }), "it lacks"),
            (json!({ "aud": null }), "it lacks"),
            (json!({ "iss": null }), "it lacks"),
            (json!({ "sub": null }), "it lacks"),
            (json!({ "sub": "ann\r\nx-admin: 1" }), "its client's name"),
            (json!({ "sub": "ann " }), "its client's name"),
        ] {
            let verdict = verdict(gateway, "a", &with_secret(SECRET.as_bytes(), &changes)).await;
            assert!(verdict.starts_with(expected), "{changes}: {verdict}");
        }
    });
}

#[test]
fn headers_of_a_route_may_have_text_beyond_ascii() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let rules =
            "headers.x-town = 'Köln'\nrequest_headers.set = { x-user = '{claim.sub}', x-shop = 'Café' }\n";
        gateway.apply(&(issuer("a", &format!("secret = '{SECRET}'")) + rules)).await;
        let token = with_secret(SECRET.as_bytes(), &json!({ "sub": "Zoë" }));
        let answer =
            gateway.send("GET /a", &[&format!("authorization: Bearer {token}"), "x-town: Köln"]).await;
        assert_eq!(answer.json["headers"]["x-user"], "Zoë");
        assert_eq!(answer.json["headers"]["x-shop"], "Café");
    });
}

#[test]
fn a_jwt_needs_the_signature_of_a_key_with_that_key_s_algorithm() {
    const OTHER_TYPE: &str = "its typ is not that of an access or ID token";
    const UNSIGNED: &str = "no key of the issuer has signed it";
    run(async |gateway| {
        let (_origin, random) = (gateway.origin("api", "one").await, SystemRandom::new());
        let rsa: Value = serde_json::from_str(RSA).unwrap();
        let (pem, of_rsa) =
            (rsa["pem"].as_str().unwrap(), |name: &str| rsa[name].as_str().unwrap().to_owned());
        let ec = EcdsaKeyPair::generate_pkcs8(&P256, &random).unwrap();
        let ec = EcdsaKeyPair::from_pkcs8(&P256, ec.as_ref(), &random).unwrap();
        let [ed, stranger] = [1, 2].map(|seed| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap());
        let (x, y) = ec.public_key().as_ref()[1..].split_at(32);
        let keys = json!({ "keys": [
            { "kty": "RSA", "use": "enc", "n": "YWJj", "e": "AQAB" },
            { "kty": "EC", "crv": "P-521", "x": "YWJj", "y": "YWJj" },
            { "kty": "new" },
            { "kty": "RSA", "alg": "RS256", "n": rsa["n"], "e": "AQAB" },
            { "kty": "EC", "kid": "ec", "crv": "P-256", "x": encoded(x), "y": encoded(y) },
            { "kty": "OKP", "kid": "ed", "crv": "Ed25519", "x": encoded(ed.public_key()) },
        ]});
        gateway
            .apply(
                &(issuer("set", &format!("jwks = '{keys}'"))
                    + &issuer("pem", &format!("public_key = '''{pem}'''"))),
            )
            .await;
        let none = &json!({});
        let with_ed =
            |key: &Ed25519KeyPair, header| jwt(&header, none, |text| key.sign(text).as_ref().to_vec());
        let with_ec =
            jwt(&json!({ "alg": "ES256" }), none, |text| ec.sign(&random, text).unwrap().as_ref().to_vec());
        let signature =
            of_rsa("RS256").rsplit('.').next().map(|it| URL_SAFE_NO_PAD.decode(it).unwrap()).unwrap();
        let altered = jwt(&json!({ "alg": "RS256" }), &json!({ "sub": "root" }), |_| signature);
        for (route, token, expected) in [
            ("pem", of_rsa("RS256"), "ann"),
            ("pem", of_rsa("PS256"), "ann"),
            ("set", of_rsa("RS256"), "ann"),
            ("set", with_ec.clone(), "ann"),
            ("set", with_ed(&ed, json!({ "alg": "EdDSA", "kid": "ed" })), "ann"),
            ("set", with_ed(&ed, json!({ "alg": "EdDSA", "typ": "JWT" })), "ann"),
            ("set", with_ed(&ed, json!({ "alg": "EdDSA", "typ": "application/at+JWT" })), "ann"),
            ("set", with_ed(&ed, json!({ "alg": "EdDSA", "typ": "logout+jwt" })), OTHER_TYPE),
            ("set", of_rsa("PS256"), UNSIGNED),
            ("set", altered, UNSIGNED),
            ("pem", with_ec, UNSIGNED),
            ("set", with_ed(&stranger, json!({ "alg": "EdDSA", "kid": "ed" })), UNSIGNED),
            ("set", with_ed(&ed, json!({ "alg": "EdDSA", "kid": "ec" })), UNSIGNED),
            ("set", with_secret(ed.public_key().as_ref(), none), UNSIGNED),
            ("pem", with_secret(pem.as_bytes(), none), UNSIGNED),
            ("set", with_ed(&ed, json!({ "alg": "EdDSA", "crit": ["x"] })), "it has critical extensions"),
            ("set", jwt(&json!({ "alg": "none" }), none, |_| Vec::new()), "it is no signed JWT"),
            ("set", "ann".to_owned(), "it is no signed JWT"),
        ] {
            assert_eq!(verdict(gateway, route, &token).await, expected, "{route} {token}");
        }
    });
}

#[test]
fn a_token_needs_the_right_to_its_route_and_is_not_passed_on() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let route = |name| format!("[[route]]\nname = '{name}'\npath = '/{name}'\nto.service = 'api'\n");
        gateway
            .apply(&format!("[defaults]\nauth = 'token'\n{}{}", route("private"), route("private-2")))
            .await;
        let (reader, ann) = ("authorization: bearer reader", "authorization: Bearer ann");
        for (line, headers, expected) in [
            ("GET /private", &[reader][..], "200 - -"),
            ("POST /private", &[ann], "200 - -"),
            ("POST /private", &[reader], "403 forbidden not_executed"),
            ("GET /private-2", &[reader], "403 forbidden not_executed"),
            ("GET /private", &["authorization: Bearer nobody"], "401 invalid_token not_executed"),
            ("GET /private", &[ann, reader], "401 no_token not_executed"),
            ("GET /private", &["synod-client: ann"], "401 no_token not_executed"),
        ] {
            assert_eq!(gateway.send(line, headers).await.error(), expected, "{line} {headers:?}");
        }
        assert_eq!(gateway.send("GET /private", &[]).await.header("www-authenticate"), Some("Bearer"));
        assert_eq!(gateway.send("GET /private", &[ann]).await.json["headers"].get("authorization"), None);
    });
}

#[test]
fn a_client_cannot_forge_a_header_that_carries_an_identity_on_any_route() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let open = "[[route]]\nname = 'open'\npath = '/open'\nto.service = 'api'";
        let private = issuer("a", &format!("secret = '{SECRET}'"));
        gateway.apply(&format!("{private}request_headers.set.x-team = '{{claim.team}}'\n{open}")).await;
        let token = format!("authorization: Bearer {}", with_secret(SECRET.as_bytes(), &json!({})));
        let forged = [
            "Synod-Client: root",
            "synod_client: root",
            "x-team: root",
            "X_Team: root",
            "x.team: root",
            "x_forwarded_for: root",
        ];
        let headers = [&forged[..], &[&token, "connection: synod-client, x-team"]].concat();
        let seen = gateway.send("GET /a", &headers).await.json["headers"].clone();
        assert_eq!((&seen["synod-client"], &seen["x-team"]), (&json!("ann"), &json!("red")));
        assert!(!seen.to_string().contains("root"), "{seen}");
        let seen = gateway.send("GET /open", &forged).await.json["headers"].clone();
        assert!(seen["host"] == "gateway" && !seen.to_string().contains("root"), "{seen}");

        let mut stream = TcpStream::connect(gateway.address).await.unwrap();
        let request = "POST /open HTTP/1.1\r\nhost: a\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\
                       trailer: synod-client, x_team, x-forwarded-for, x-sum\r\n\r\n1\r\nx\r\n0\r\n\
                       synod-client: root\r\nx_team: root\r\nx-forwarded-for: root\r\nx-sum: 1\r\n\r\n";
        stream.write_all(request.as_bytes()).await.unwrap();
        assert_eq!(Answer::read(stream).await.json["trailers"], json!(["x-sum"]));
    });
}

#[test]
fn a_header_that_a_route_sets_or_removes_passes_in_no_other_spelling() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let edits = "request_headers = { set.x-role = 'guest', remove = ['x-admin'] }";
        gateway.apply(&format!("[[route]]\nname = 'a'\npath = '/a'\nto.service = 'api'\n{edits}")).await;
        let forged = ["x-role: root", "x_role: root", "x-admin: root", "X_Admin: root", "x_other: 1"];
        let seen = gateway.send("GET /a", &forged).await.json["headers"].clone();
        assert!(
            seen["x-role"] == "guest" && seen["x_other"] == "1" && !seen.to_string().contains("root"),
            "{seen}"
        );
    });
}

#[test]
fn a_rate_limit_counts_each_client_of_each_route_and_outlasts_a_change() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let routes = "[defaults]\nrate_limit = { requests = 1, per = '1h' }\n\
                      [[route]]\nname = 'a'\npath = '/a'\nto.service = 'api'\nauth = 'token'\n\
                      [[route]]\nname = 'b'\npath = '/b'\nto.service = 'api'\n";
        gateway.apply(routes).await;
        for (line, header, status) in [
            ("GET /a", "authorization: Bearer ann", 200),
            ("GET /a", "authorization: Bearer bob", 200),
            ("GET /a", "authorization: Bearer ann", 429),
            ("GET /b", "x-forwarded-for: 192.0.2.1", 200),
            ("GET /b", "x-forwarded-for: 192.0.2.2", 200),
            ("GET /b", "x-forwarded-for: 192.0.2.1", 429),
            ("GET /b", "x-forwarded-for: 2001:db8::1", 200),
            ("GET /b", "x-forwarded-for: 2001:db8::2", 429),
            ("GET /b", "x-forwarded-for: 2001:db8:0:1::1", 200),
        ] {
            assert_eq!(gateway.send(line, &[header]).await.status, status, "{line} {header}");
        }
        gateway.apply(&format!("{routes}retries = 1")).await;
        let refused = gateway.send("GET /a", &["authorization: Bearer bob"]).await;
        assert_eq!(refused.error(), "429 rate_limited not_executed");
        assert!((3_000..=3_600).contains(&refused.header("retry-after").unwrap().parse::<u32>().unwrap()));
    });
}

#[test]
fn an_issuer_has_any_number_of_audiences_and_claims_may_be_nested_or_optional() {
    run(async |gateway| {
        let (_origin, key) = (gateway.origin("api", "one").await, format!("secret = '{SECRET}'"));
        let none = issuer("none", &key).replace("audience = 'shop'", "");
        let two = issuer("two", &key).replace("'shop'", "['app', 'shop']");
        let set =
            "request_headers.set = { x-role = '{claim.a.example/realm.role?}', x-mail = '{claim.mail?}' }";
        gateway.apply(&format!("{none}{two}{set}")).await;
        for (route, audience, is_valid) in [
            ("none", None, true),
            ("none", Some("app"), false),
            ("two", Some("app"), true),
            ("two", Some("x"), false),
        ] {
            let token = with_secret(SECRET.as_bytes(), &json!({ "aud": audience }));
            assert_eq!(verdict(gateway, route, &token).await == "ann", is_valid, "{route} {audience:?}");
        }
        let token = with_secret(SECRET.as_bytes(), &json!({ "a.example/realm": { "role": "cook" } }));
        let answer =
            gateway.send("GET /two", &[&format!("authorization: Bearer {token}"), "x-mail: root"]).await;
        let seen = &answer.json["headers"];
        assert_eq!((&seen["x-role"], seen.get("x-mail")), (&json!("cook"), None));
    });
}

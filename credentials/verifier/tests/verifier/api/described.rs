//! The OpenAPI document and the manual agree with the verifier.

use std::collections::BTreeSet;
use std::path::Path;

use credentials::verify::Reason;

use super::*;

const MANUAL: &str = include_str!("../../../../../docs/verifier.md");

/// Asserts that a value has the types and the required members of a schema, and no others.
fn check(document: &Value, schema: &Value, value: &Value) {
    if let Some(pointer) = schema["$ref"].as_str() {
        return check(document, document.pointer(&pointer[1..]).unwrap(), value);
    }
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    assert!(schema["type"].to_string().contains(kind), "{value} is no {schema}");
    assert!(schema["enum"].as_array().is_none_or(|all| all.contains(value)), "{value}");
    for name in schema["required"].as_array().into_iter().flatten() {
        assert!(value.get(name.as_str().unwrap()).is_some(), "{value} lacks {name}");
    }
    if let Some(properties) = schema.get("properties") {
        let members = value.as_object().unwrap();
        members.iter().for_each(|(name, member)| check(document, &properties[name], member));
    }
    value.as_array().into_iter().flatten().for_each(|item| check(document, &schema["items"], item));
}

#[tokio::test]
async fn the_documented_routes_are_served_with_their_methods_and_authentication() {
    let business = Business::new();
    let (_running, api) = business.start("").await;
    let (_, document) = send(api.call(Method::GET, "/openapi.json")).await;
    let anonymous = Api { token: "", ..api };

    let paths = document["paths"].as_object().unwrap();
    for (path, operations) in paths {
        for method in [Method::GET, Method::POST, Method::PUT, Method::DELETE] {
            let operation = operations.get(method.as_str().to_lowercase());
            let (status, body) = send(anonymous.call(method, path)).await;
            assert_eq!(body["code"] == "method_not_allowed", operation.is_none(), "{path}: {body}");
            let is_secured = operation.is_some_and(|found| found["security"] != json!([]));
            assert_eq!(status == 401, is_secured, "{path}");
        }
    }
    let codes = &document["components"]["schemas"]["Refusal"]["properties"]["code"]["enum"];
    let codes: BTreeSet<String> = serde_json::from_value(codes.clone()).unwrap();
    codes.iter().for_each(|code| assert!(MANUAL.contains(&format!("`{code}`")), "{code}"));
}

#[tokio::test]
async fn requests_and_answers_fit_their_schemas() {
    let business = Business::new();
    let (origin, _server) =
        issuer::Issuer::start(0, &business.authority, Default::default()).await.unwrap();
    let (_running, api) =
        business.start(&format!("{IDENTITY}origins = [{{ url = '{}' }}]", origin.url())).await;
    let wallet =
        Wallet::of(origin.signer(), issuer::specimen(), Some((origin.status_list_uri(), 0)));
    let (_, document) = send(api.call(Method::GET, "/openapi.json")).await;
    let operation =
        |path: &str| document["paths"][path].as_object().unwrap().values().next().unwrap();
    let fits = |described: &Value, value: &Value| {
        let shared = described["$ref"].as_str().and_then(|pointer| document.pointer(&pointer[1..]));
        check(
            &document,
            &shared.unwrap_or(described)["content"]["application/json"]["schema"],
            value,
        );
    };
    let answers = |path: &str, expected: &str, (status, body): Reply| {
        assert!(expected == "default" || expected == status.to_string(), "{path}: {body}");
        fits(&operation(path)["responses"][expected], &body);
        body
    };

    let creation = json!({"dcql_query": asking_both(), "redirect_uri": "https://shop.example", "response_mode": "direct_post"});
    fits(&operation("/v1/verifications")["requestBody"], &creation);
    let created =
        answers("/v1/verifications", "201", api.post("/v1/verifications", &creation).await);
    answers("/v1/verifications/{id}", "202", api.result(&created, "").await);
    let taken = answers("/v1/responses/{handle}", "200", api.present(&wallet, &created).await);
    answers("/v1/verifications/{id}", "default", api.result(&created, "").await);
    let (_, code) = taken["redirect_uri"].as_str().unwrap().split_once('?').unwrap();
    let result = answers("/v1/verifications/{id}", "200", api.result(&created, code).await);
    assert!(result["lists"][0].is_object() && result["credentials"][0].is_object(), "{result}");
    let call = stateless::call(&wallet, asking(&["given_name"]), &[]);
    fits(&operation("/v1/verify")["requestBody"], &call);
    answers("/v1/verify", "200", api.post("/v1/verify", &call).await);
}

#[test]
fn the_manual_has_all_reasons_and_its_settings_are_valid() {
    assert!(MANUAL.contains(&Reason::table()), "docs/verifier.md needs:\n{}", Reason::table());
    let examples = Vec::from_iter(MANUAL.split("```toml").skip(1));
    assert!(!examples.is_empty());
    for example in examples {
        Settings::parse(example.split("```").next().unwrap(), Path::new("")).unwrap();
    }
}

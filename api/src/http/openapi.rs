//! The OpenAPI 3.1 document of all routes, generated from the table of routes and the schema with its comments.

use std::collections::BTreeMap;

use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};
use services::error::Code;
use services::methods::Access;

use super::problem::RETRIES;
use super::request::{IDEMPOTENCY_KEY, LAST_EVENT_ID, REQUEST_ID, elsewhere};
use super::routes::{Form, HEAD_PATH};
use super::schema::{Bound, reachable};

const JSON: &str = "application/json";
/// Pattern of base64url without padding. A length of one more than a multiple of four is impossible.
const BASE64URL: &str =
    "^(?:[A-Za-z0-9_-]{4})*(?:[A-Za-z0-9_-][AQgw]|[A-Za-z0-9_-]{2}[AEIMQUYcgkosw048])?$";

pub(super) fn document(routes: &[Bound]) -> Value {
    let mut paths: BTreeMap<&str, Map<String, Value>> = BTreeMap::new();
    let mut schemas = Map::new();
    schemas.insert("Problem".to_owned(), problem());
    for bound in routes {
        let verb = bound.route.verb.as_str().to_ascii_lowercase();
        paths.entry(bound.route.path).or_default().insert(verb, operation(bound));
        for message in reachable([&bound.input, &bound.output]) {
            // A test shows that public and admin messages share no name.
            schemas.entry(message.name()).or_insert_with(|| schema(&message, &[]));
        }
        if bound.route.has_body() {
            schemas.insert(body_name(bound), schema(&bound.input, &elsewhere(bound.route)));
        }
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Holdfast",
            "version": env!("CARGO_PKG_VERSION"),
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
            "description": "Bytes, among them all that is signed or encrypted, are base64url without padding. \
                An unknown field is refused. Every refusal is a problem with a stable `code`.",
        },
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "session": { "type": "http", "scheme": "DPoP", "description":
                    "The token of a session, and in `dpop` a proof (RFC 9449) under its key for this method and URL." },
                "oidc": { "type": "http", "scheme": "DPoP", "description":
                    "An access token of the identity provider, and in `dpop` a proof with the nonce of the node." },
                "operator": { "type": "mutualTLS", "description": "An operator's certificate of this cluster." },
            },
        },
    })
}

fn operation(bound: &Bound) -> Value {
    let Bound { route, method, descriptor, output, .. } = bound;
    let text = json!({ "type": "string" });
    let object = reference(output.name());
    let (status, description, kind, schema) = match route.form {
        Form::Object => ("200", "Done.", JSON, object),
        Form::Created => ("201", "Created.", JSON, object),
        Form::Array => {
            let items = json!({ "type": "array", "items": object });
            ("200", "All messages of the stream, in order.", JSON, items)
        }
        Form::Events => {
            let description = "An event for each message, named for its field; the event `end` has the id by which \
                a client can resume.";
            ("200", description, "text/event-stream", text.clone())
        }
    };
    let of_type = |kind: &str, schema: Value| json!({ kind: { "schema": schema } });
    let mut response = json!({ "description": description, "content": of_type(kind, schema) });
    if route.form == Form::Created {
        response["headers"] = json!({
            "ETag": { "description": "The hash of the head, as an entity tag.", "schema": text },
            "Location": { "description": "Path of the created resource.", "schema": text },
        });
    }
    let file = descriptor.parent_file();
    let comment = comment(file.file_descriptor_proto(), descriptor.path());
    let mut operation = json!({
        "operationId": method.name().replace('/', "."),
        "description": comment,
        "tags": [method.name().split('/').next().unwrap_or_default()],
        "parameters": parameters(bound),
        "responses": {
            status: response,
            "default": {
                "description": "A refusal.",
                "content": of_type("application/problem+json", reference("Problem")),
            },
        },
    });
    if route.has_body() {
        let content = of_type(JSON, reference(&body_name(bound)));
        operation["requestBody"] = json!({ "required": true, "content": content });
    }
    match method.access {
        Access::Session => operation["security"] = json!([{ "session": [] }]),
        Access::Operator => operation["security"] = json!([{ "operator": [] }, { "oidc": [] }]),
        Access::Account => operation["security"] = json!([{ "oidc": [] }]),
        Access::Anyone | Access::Signed => {}
    }
    operation
}

fn parameters(bound: &Bound) -> Vec<Value> {
    let Bound { route, method, input, .. } = bound;
    let in_path = route.parameters().map(|name| {
        let schema = match input.get_field_by_name(name) {
            Some(field) => field_schema(&field),
            None => json!({ "type": "string", "pattern": BASE64URL }),
        };
        json!({ "name": name, "in": "path", "required": true, "schema": schema })
    });
    let mut parameters: Vec<Value> = in_path.collect();
    if !route.has_body() {
        let elsewhere = elsewhere(route);
        let in_query = input.fields().filter(|field| !elsewhere.contains(&field.name()));
        parameters.extend(in_query.map(|field| {
            let (description, schema) = (field_comment(&field), field_schema(&field));
            json!({ "name": field.name(), "in": "query", "description": description, "schema": schema })
        }));
    }
    let headers = [
        (
            input.get_field_by_name(REQUEST_ID).is_some(),
            (IDEMPOTENCY_KEY, true),
            "Chosen by the caller, 1 to 255 bytes. A retry repeats it.",
        ),
        (
            route.path == HEAD_PATH,
            ("if-match", false),
            "Entity tags, one of which is that of the head that the commit follows, or `*`.",
        ),
        (
            route.form == Form::Events,
            (LAST_EVENT_ID, false),
            "Id of the last event processed. Overrides the query.",
        ),
        (method.access == Access::Session, ("dpop", true), "The proof (RFC 9449)."),
    ];
    let headers = headers.into_iter().filter(|(is_used, ..)| *is_used);
    parameters.extend(headers.map(|(_, (name, required), description)| {
        let schema = json!({ "type": "string", "minLength": 1 });
        json!({ "name": name, "in": "header", "required": required, "description": description, "schema": schema })
    }));
    parameters
}

fn schema(message: &MessageDescriptor, elsewhere: &[&str]) -> Value {
    let fields = message.fields().filter(|field| !elsewhere.contains(&field.name()));
    let properties: Map<String, Value> = fields
        .map(|field| {
            let (mut schema, comment) = (field_schema(&field), field_comment(&field));
            if !comment.is_empty() {
                schema["description"] = comment.into();
            }
            (field.name().to_owned(), schema)
        })
        .collect();
    json!({
        "type": "object",
        "description": comment(message.parent_file_descriptor_proto(), message.path()),
        "properties": properties,
        "additionalProperties": false,
    })
}

fn field_schema(field: &FieldDescriptor) -> Value {
    let item = match field.kind() {
        Kind::Bool => json!({ "type": "boolean" }),
        Kind::Uint32 => json!({ "type": "integer", "minimum": 0, "maximum": u32::MAX }),
        Kind::Uint64 => json!({ "type": "integer", "minimum": 0, "maximum": u64::MAX }),
        Kind::Sint64 => json!({ "type": "integer" }),
        Kind::Bytes => json!({ "type": "string", "pattern": BASE64URL }),
        Kind::Message(message) => reference(message.name()),
        _ => json!({ "type": "string" }),
    };
    if field.is_list() { json!({ "type": "array", "items": item }) } else { item }
}

fn problem() -> Value {
    let codes: Vec<&str> = Code::ALL.iter().map(|code| code.name()).collect();
    json!({
        "type": "object",
        "description": "Why a request was refused (RFC 9457).",
        "required": ["type", "title", "status", "code", "detail", "retry"],
        "properties": {
            "type": { "type": "string" },
            "title": { "type": "string" },
            "status": { "type": "integer" },
            "code": { "type": "string", "examples": codes, "description": "Stable; see docs/errors.md." },
            "detail": { "type": "string", "description": "The failed part, the reason and the remedy." },
            "retry": { "type": "string", "enum": RETRIES, "description": "Whether the same request may be sent again." },
            "leader": { "type": "string", "description": "Public endpoint of the node to ask." },
            "retry_after_ms": { "type": "integer", "description": "How long to wait." },
            "found_seq": { "type": "integer", "description": "With a conflict: the sequence number of the stored head." },
            "found_head": { "type": "string", "description": "With a conflict: the hash of the stored head." },
            "limit": { "type": "integer", "description": "With quota_full: the limit that the wallet would exceed." },
            "unit": { "type": "string", "examples": ["bytes", "records", "links"], "description": "With quota_full: the unit of the limit." },
        },
    })
}

/// The name of a request body: the message without the fields from path and headers.
fn body_name(bound: &Bound) -> String {
    format!("{}Body", bound.method.name().replace('/', ""))
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn field_comment(field: &FieldDescriptor) -> String {
    comment(field.parent_message().parent_file_descriptor_proto(), field.path())
}

fn comment(file: &FileDescriptorProto, path: &[i32]) -> String {
    let mut locations = file.source_code_info.iter().flat_map(|info| &info.location);
    let location = locations.find(|location| location.path == path);
    let comment = location.and_then(|location| location.leading_comments.as_deref());
    comment.unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ")
}

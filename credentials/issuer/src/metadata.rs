//! The metadata of the credential issuer (OpenID4VCI, section 12.2) and of its authorization server (RFC 8414).

use axum::{Json, response::IntoResponse};
use serde_json::json;

use crate::call::{Call, Outcome};
use crate::oauth::PRE_AUTHORIZED;
use crate::options::{CONFIGURATIONS, DOC_TYPE, Format, VCT};

pub(crate) fn issuer(call: &mut Call<'_>) -> Outcome {
    let url = call.url;
    let mut metadata = json!({
        "credential_issuer": url,
        "credential_endpoint": format!("{url}/credential"),
        "deferred_credential_endpoint": format!("{url}/deferred"),
        "nonce_endpoint": format!("{url}/nonce"),
        "display": [{ "name": "Specimen Issuer" }],
    });
    if let batch_size @ 2.. = call.state.settings.batch_size {
        metadata["batch_credential_issuance"] = json!({ "batch_size": batch_size });
    }
    for configuration in CONFIGURATIONS {
        let (format, member, name, binding, algorithm) = match configuration.format {
            Format::SdJwt => ("dc+sd-jwt", "vct", VCT, "jwk", json!("ES256")),
            Format::Mdoc => ("mso_mdoc", "doctype", DOC_TYPE, "cose_key", json!(-7)),
        };
        let mut proof = json!({ "proof_signing_alg_values_supported": ["ES256"] });
        if configuration.is_attested {
            proof["key_attestations_required"] = json!({});
        }
        metadata["credential_configurations_supported"][configuration.id] = json!({
            "format": format, member: name, "scope": configuration.id,
            "cryptographic_binding_methods_supported": [binding],
            "credential_signing_alg_values_supported": [algorithm],
            "proof_types_supported": { "jwt": proof },
            "credential_metadata": { "display": [{ "name": "Specimen PID" }] },
        });
    }
    Ok(Json(metadata).into_response())
}

pub(crate) fn authorization_server(call: &mut Call<'_>) -> Outcome {
    let (url, is_attested) = (call.url, call.state.settings.wallet_attestation);
    let methods = [if is_attested { "attest_jwt_client_auth" } else { "none" }];
    let metadata = json!({
        "issuer": url,
        "authorization_endpoint": format!("{url}/authorize"),
        "pushed_authorization_request_endpoint": format!("{url}/par"),
        "token_endpoint": format!("{url}/token"),
        "revocation_endpoint": format!("{url}/revoke"),
        "require_pushed_authorization_requests": true,
        "authorization_response_iss_parameter_supported": true,
        "pre-authorized_grant_anonymous_access_supported": !is_attested,
        "response_types_supported": ["code"],
        "grant_types_supported": ["authorization_code", "refresh_token", PRE_AUTHORIZED],
        "code_challenge_methods_supported": ["S256"],
        "dpop_signing_alg_values_supported": ["ES256"],
        "token_endpoint_auth_methods_supported": methods,
        "revocation_endpoint_auth_methods_supported": methods,
    });
    Ok(Json(metadata).into_response())
}

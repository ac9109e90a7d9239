//! Compares an access token with the cluster's settings, and names the setting or the provider's option that is wrong.

use crypto::jwt::{self, LEEWAY_S, LIFE_MAX_S};
use proto::v1::ProviderReply;
use serde_json::Value;

use super::{Finding, Findings};
use crate::backup::time_text;
use crate::clock::now_ms;
use crate::login::check_step_up;

/// Checks everything in a token except its signature. `has_mfa` says whether it must allow sensitive actions.
pub fn of_token(provider: &ProviderReply, token: &str, has_mfa: bool) -> Vec<Finding> {
    let mut findings = Findings("provider", Vec::new());
    let Some([header, claims]) = jwt::inspect(token) else {
        let remedy = "let the provider issue JWT access tokens with fewer groups, and check oidc.scope and oidc.resource_parameter";
        findings.problem("token", "it is no JWT of at most 8192 bytes", remedy);
        return findings.1;
    };
    let [typ, alg] = ["typ", "alg"].map(|name| header[name].as_str().unwrap_or_default());
    let is_typed = jwt::has_type(typ, &provider.token_types);
    let remedy = format!(
        "let the provider set at+jwt (RFC 9068), or add {} to oidc.token_types",
        shown(&typ.into())
    );
    findings.add("typ", shown(&header["typ"]), is_typed, remedy);
    // Older nodes do not name their algorithms.
    let is_allowed = provider.algorithms.iter().any(|allowed| allowed == alg)
        || provider.algorithms.is_empty() && jwt::ALGORITHMS.contains(&alg);
    let remedy = format!(
        "give the provider a signing key for one of oidc.algorithms, {:?}",
        provider.algorithms
    );
    findings.add("alg", shown(&header["alg"]), is_allowed, remedy);
    let remedy = format!("oidc.issuer is {:?}, and must be exactly the same", provider.issuer);
    findings.add("iss", shown(&claims["iss"]), claims["iss"] == provider.issuer, remedy);
    let remedy = format!(
        "oidc.audience is {:?}; let the provider add it, or correct oidc.audience, oidc.scope or oidc.resource_parameter",
        provider.audience
    );
    let is_for_cluster = !claims["aud"].is_object()
        && jwt::texts(&claims, "aud").contains(&provider.audience.as_str());
    findings.add("aud", shown(&claims["aud"]), is_for_cluster, remedy);
    let is_subject = claims["sub"].as_str().is_some_and(jwt::is_subject);
    let remedy = "let the provider add a sub of 1 to 255 ASCII characters";
    findings.add("sub", shown(&claims["sub"]), is_subject, remedy);
    let [exp, iat] = ["exp", "iat"].map(|name| claims[name].as_u64());
    let life_s = exp.zip(iat).map(|(exp, iat)| exp.saturating_sub(iat));
    let found = life_s.map_or("it lacks exp or iat".into(), |life_s| format!("{life_s} s"));
    let is_short = life_s.is_some_and(|life_s| life_s <= LIFE_MAX_S);
    let remedy = "let the provider's access tokens last at most a day";
    findings.add("lifetime", found, is_short, remedy);
    let [begins_s, ends_s] = ["nbf", "exp"].map(|name| claims[name].as_u64().unwrap_or_default());
    let is_current = (begins_s.saturating_sub(LEEWAY_S)..ends_s).contains(&(now_ms() / 1000));
    let found = format!("it ends at {}", time_text(ends_s.saturating_mul(1000)));
    let remedy = "get a new token, and compare the clocks of the provider and this machine";
    findings.add("validity", found, is_current, remedy);
    let (found, is_ok) = match claims["cnf"]["jkt"].is_string() {
        true => ("the token is bound to a key", true),
        false => ("it is a bearer token", provider.allows_bearer),
    };
    let remedy = "enable DPoP for the client, or accept the risk with oidc.allow_bearer";
    findings.add("dpop", found, is_ok, remedy);
    if has_mfa {
        check_factors(&mut findings, provider, &claims);
    }
    if !provider.groups_claim.is_empty() {
        let groups = jwt::texts(&claims, &provider.groups_claim);
        let remedy = format!(
            "let the provider add the claim {:?}, or correct oidc.groups_claim or oidc.scope",
            provider.groups_claim
        );
        findings.add("groups", shown(&groups.clone().into()), !groups.is_empty(), remedy);
    }
    findings.1
}

fn check_factors(findings: &mut Findings<'_>, provider: &ProviderReply, claims: &Value) {
    let found = ["acr", "amr", "auth_time"].map(|name| {
        format!("{name} {}", shown(&claims[format!("{}{name}", provider.claim_prefix)]))
    });
    let problem = check_step_up(provider, claims).err();
    let remedy = format!(
        "{}; try --browser, and let the provider add these claims. oidc.acr_values is {:?}, and oidc.amr_values {:?}. \
         For other names set oidc.claim_prefix, and if every login has several factors oidc.always_mfa",
        problem.unwrap_or_default(),
        provider.acr_values,
        provider.amr_values
    );
    findings.add("factors", found.join(", "), problem.is_none(), remedy);
}

/// States the risks that the settings accept. They are no problems, because an operator has chosen them.
pub fn of_provider(provider: &ProviderReply) -> Vec<Finding> {
    let mut findings = Findings("provider", Vec::new());
    for (is_set, check, risk) in [
        (
            provider.allows_bearer,
            "allow_bearer",
            "RISK: a thief who uses a token of this audience before its owner, within 15 minutes, gets the session",
        ),
        (
            provider.always_mfa,
            "always_mfa",
            "RISK: every new token allows sensitive actions, also that of a back end; only the provider enforces the factors",
        ),
    ] {
        if is_set {
            findings.add(check, risk, true, "");
        }
    }
    findings.1
}

/// Reports what the cluster has answered to a login: the roles, or its refusal.
pub fn of_answer(roles: Result<Vec<String>, String>) -> Vec<Finding> {
    let mut findings = Findings("provider", Vec::new());
    match roles {
        Ok(roles) => findings.add(
            "roles",
            format_args!("the cluster accepts the token, with the roles {roles:?}"),
            !roles.is_empty(),
            "run `holdfast admin roles grant`, or name a group in oidc.group_roles",
        ),
        Err(error) => findings.problem(
            "cluster",
            error,
            "correct the problems above; if there are none, check oidc.ca, the nodes' way to the provider, and the clocks",
        ),
    }
    findings.1
}

/// A value as JSON, of limited length.
fn shown(value: &Value) -> String {
    let text = if value.is_null() { "none".to_owned() } else { value.to_string() };
    text.replace(char::is_control, " ").chars().take(300).collect()
}

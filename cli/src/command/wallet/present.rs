//! `wallet present`: answers an OpenID4VP request after the user's consent.
//!
//! The command makes no request to the cluster. Other processes can use the wallet while it waits for the user.

use super::{
    ProfileArgs,
    files::{argument_or_input, read, read_anchors},
    list::{all_names, quote_invisible},
    migration,
    renew::HolderArgs,
};
use crate::{
    escape::{escape_hidden, unescape_marks},
    failure::Failure,
    interrupt::unless_interrupted,
    output::Output,
    passphrase,
};
use client::credential::openid4vp::RegisteredVerifier;
use client::{CopyUse, Disclosure, HolderError, Presentation};
use serde_json::{Value, json};
use std::{
    io::{self, IsTerminal},
    path::PathBuf,
};

/// Arguments of `holdfast wallet present`.
#[derive(Debug, clap::Args)]
pub(super) struct PresentArgs {
    /// The verifier's link; `-` for standard input.
    request: String,
    /// Prefer this credential if several fit, or add it if it is optional. Can be repeated.
    #[arg(long = "use", value_name = "NAME")]
    preferred: Vec<String>,
    /// Send without asking, if the verifier is trusted.
    #[arg(long, group = "answer")]
    yes: bool,
    /// With --yes, also send to a verifier that is not trusted.
    #[arg(long, requires = "yes")]
    allow_untrusted: bool,
    /// With --yes, also send a copy that is meant for another device, if this device has none left.
    #[arg(long, requires = "yes")]
    allow_borrowed: bool,
    /// Tell the verifier that you refuse, without asking.
    #[arg(long, group = "answer")]
    decline: bool,
    /// Only show who asks, and which claims would leave.
    #[arg(long, group = "answer")]
    dry_run: bool,
    /// Certificates of the verifiers' authorities, in PEM. They replace those that this device has kept.
    #[arg(long, value_name = "FILE")]
    verifier_anchors: Option<PathBuf>,
    /// Trust a verifier by its client id, and a file with its certificate or JWK set. Can be repeated. They replace
    /// those that this device has kept; an empty value removes all.
    #[arg(long, value_name = "ID=FILE")]
    registered_verifier: Vec<String>,
    #[command(flatten)]
    holder: HolderArgs,
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: &PresentArgs,
    output: &Output,
) -> Result<(), Failure> {
    let request = argument_or_input(&args.request)?;
    let wallet = profile.open()?;
    if let Some(file) = &args.verifier_anchors {
        wallet.set_verifier_anchors(&read_anchors(file)?).await?;
    }
    if !args.registered_verifier.is_empty() {
        let named = args.registered_verifier.iter().filter(|text| !text.is_empty());
        let verifiers = named.map(|text| read_registered(text)).collect::<Result<Vec<_>, _>>()?;
        wallet.set_registered_verifiers(&verifiers).await?;
    }
    let stored_names = args.preferred.iter().map(|name| wallet.get(name).map(|record| record.name));
    let preferred = stored_names.collect::<Result<Vec<_>, _>>()?;
    let holder = wallet.holder(args.holder.options())?;
    let presentation = async {
        match args.decline && preferred.is_empty() {
            true => holder.request_to_decline(&request).await,
            false => holder.request_with(&request, &preferred).await,
        }
    };
    let mut presentation = output.waiting("the verifier", presentation).await?;
    let summary = as_text(&presentation);
    output.result(&summary, &as_json(&presentation));
    let is_chosen = |name: &String| presentation.credentials.iter().any(|one| one.name == *name);
    if let Some(name) = preferred.iter().find(|name| !is_chosen(name)) {
        return Err(Failure::refused(format!("--use: {name:?} does not fit; nothing was sent")));
    }
    if args.dry_run {
        return Ok(());
    }
    if !has_consent(&presentation, &summary, args, output)? {
        let declined =
            output.waiting("the verifier", holder.decline_with_redirect(presentation)).await;
        migration::update(&wallet, output).await;
        let redirect_uri =
            declined.map_err(|error| Failure::from(error).context("no claim was sent"))?;
        show_outcome("declined", "; no claim was sent", redirect_uri, output);
        return if args.decline { Ok(()) } else { Err(Failure::refused("you have declined")) };
    }
    // On the terminal, the user has seen the warning.
    if args.allow_borrowed || !args.yes {
        presentation.allow_borrowed();
    }
    let sent =
        unless_interrupted(output.waiting("the verifier", holder.present(presentation))).await;
    let sent = sent.map_err(|failure| failure.advise("the verifier may have the claims"))?;
    migration::update(&wallet, output).await;
    let redirect_uri = sent.map_err(|error| match error {
        HolderError::ShareUsed(_) => {
            Failure::from(error).context("--yes needs `renew NAME` first, or --allow-borrowed")
        }
        error => error.into(),
    })?;
    show_outcome("sent", "", redirect_uri, output);
    Ok(())
}

fn read_registered(text: &str) -> Result<RegisteredVerifier, Failure> {
    let wrong =
        |problem: &str| Failure::usage(format!("--registered-verifier {text:?}: {problem}"));
    let (client_id, file) = text.split_once('=').ok_or_else(|| wrong("write ID=FILE"))?;
    RegisteredVerifier::new(client_id, &read(file.as_ref())?).map_err(|it| wrong(&it))
}

fn show_outcome(outcome: &str, remark: &str, redirect_uri: Option<String>, output: &Output) {
    let next = redirect_uri.as_ref().map(|uri| format!("; continue at {}", quote_invisible(uri)));
    output.result(
        format!("{outcome}{remark}{}", next.unwrap_or_default()),
        &json!({ "outcome": outcome, "redirect_uri": redirect_uri }),
    );
}

/// The user's answer, from the flags or the terminal. Fails if there is none.
fn has_consent(
    presentation: &Presentation,
    summary: &str,
    args: &PresentArgs,
    output: &Output,
) -> Result<bool, Failure> {
    let is_trusted = presentation.verifier.is_trusted;
    if args.yes && !is_trusted && !args.allow_untrusted {
        return Err(Failure::refused(
            "the verifier is not trusted, so nothing was sent; name its authority with --verifier-anchors, or add --allow-untrusted",
        ));
    }
    if args.yes || args.decline {
        return Ok(args.yes);
    }
    // The last line repeats the verdict, which long claims may have pushed off the screen.
    let verifier = if is_trusted { "trusted" } else { "UNTRUSTED" };
    let mut question = format!("Send these claims to this {verifier} verifier?");
    if output.is_json() || !io::stdout().is_terminal() {
        question = format!("{}\n{question}", unescape_marks(summary));
    }
    passphrase::confirm(&question)
        .map_err(|failure| failure.context("nothing was sent; --yes gives your consent"))
}

fn as_text(Presentation { verifier, credentials, optional, .. }: &Presentation) -> String {
    let mut text = format!("verifier:  {}", quote_invisible(&verifier.client_id));
    if let Some(name) = &verifier.name {
        text += &format!("\nname:      {}", quote_invisible(name));
    }
    text += if verifier.is_trusted { "\nidentity:  trusted" } else { "\nidentity:  NOT TRUSTED" };
    if let Some(note) = &verifier.note {
        text += &format!(": {}", escape_hidden(note));
    }
    text += &format!("\nanswer to: {}", quote_invisible(&verifier.response_uri));
    for one in credentials {
        let [name, kind, issuer] =
            [&one.name, &one.credential_type, &one.issuer].map(|text| quote_invisible(text));
        text += &format!("\nfrom {name} ({kind}, issued by {issuer}), these claims leave:");
        for (path, value) in &one.claims {
            text += &format!("\n    {}: {}", quote_invisible(path), escape_hidden(value));
        }
        if let (_, Some(warning)) = copy_use(one) {
            text += &format!("\n  warning: {warning}");
        }
        if let Some(note) = &one.status_note {
            text += &format!("\n  warning: its status is uncertain: {}", escape_hidden(note));
        }
        if !one.alternatives.is_empty() {
            text += &format!("\n  --use chooses another: {}", all_names(&one.alternatives));
        }
    }
    if !optional.is_empty() {
        text += &format!("\nnot sent, unless --use names them: {}", all_names(optional));
    }
    text
}

fn as_json(Presentation { verifier, credentials, optional, .. }: &Presentation) -> Value {
    let credential = |one: &Disclosure| {
        let claims = one.claims.iter().map(|(path, value)| json!({ "path": path, "value": value }));
        json!({
            "name": one.name, "type": one.credential_type, "issuer": one.issuer,
            "claims": Vec::from_iter(claims), "copy": copy_use(one).0, "alternatives": one.alternatives,
            "status_note": one.status_note,
        })
    };
    json!({
        "verifier": {
            "client_id": verifier.client_id, "name": verifier.name, "response_uri": verifier.response_uri,
            "trusted": verifier.is_trusted, "note": verifier.note,
        },
        "credentials": Vec::from_iter(credentials.iter().map(credential)), "optional": optional,
    })
}

/// The state of the chosen copy in JSON, and the warning about it.
fn copy_use(disclosure: &Disclosure) -> (&'static str, Option<&'static str>) {
    match disclosure.copy {
        CopyUse::Unused => ("unused", None),
        CopyUse::Borrowed => (
            "borrowed",
            Some(
                "this copy is meant for another or a new device; if both use it, verifiers can link the two",
            ),
        ),
        CopyUse::Reused => {
            ("reused", Some("this copy was shown before, so verifiers can link the two"))
        }
    }
}

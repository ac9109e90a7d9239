//! `wallet receive`: gets credentials from an issuer with OpenID4VCI, by an offer or by a new login.

mod redirect;

use super::{
    ProfileArgs,
    attester::AttesterArgs,
    batches,
    files::argument_or_input,
    list::{all_names, quote_invisible},
    migration,
    records::Incomplete,
};
use crate::{escape::escape_hidden, failure::Failure, output::Output};
use client::{Access, Holder, Offer, ReceiveOptions, Received, SharedWallet};
use redirect::Redirect;
use serde_json::json;

/// Arguments of `holdfast wallet receive`.
#[derive(Debug, clap::Args)]
pub(super) struct ReceiveArgs {
    /// The issuer's offer: a link or JSON; `-` for standard input.
    #[arg(required_unless_present = "again")]
    offer: Option<String>,
    /// Log in, and have this credential issued again. Default: all that are bound to another device or need a login.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["offer", "name"])]
    again: Option<Option<String>>,
    /// The code that the issuer has sent in another way. Default: ask on the terminal.
    #[arg(long, value_name = "CODE", env = "HOLDFAST_TRANSACTION_CODE", hide_env_values = true)]
    transaction_code: Option<String>,
    /// The record's name. Replaces a received credential with this name, if the new one is about the same subject.
    #[arg(long)]
    name: Option<String>,
    /// Keep the credential and its keys on this device only. A new phone then needs a new issuance.
    #[arg(long)]
    device_keys: bool,
    /// The id under which the issuer knows this wallet app. --again remembers it.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Where the browser returns after a login. Default: a free port of 127.0.0.1.
    #[arg(long, value_name = "URI")]
    redirect_uri: Option<String>,
    #[command(flatten)]
    attester: AttesterArgs,
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: &ReceiveArgs,
    output: &Output,
) -> Result<(), Failure> {
    let offer = args.offer.as_deref().map(argument_or_input).transpose()?;
    let wallet = profile.open()?;
    let holder = wallet.holder(args.attester.options())?;
    let mut options = ReceiveOptions {
        name: args.name.clone(),
        device_keys: args.device_keys,
        ..ReceiveOptions::default()
    };
    args.client_id.iter().for_each(|id| options.client_id.clone_from(id));
    let (mut received, mut failed) = (Vec::<Received>::new(), Incomplete::default());
    if let Some(offer) = offer {
        let offer = output.waiting("the issuer", holder.offer(&offer)).await?;
        received = accept(&holder, &offer, options, args, output).await?;
    } else {
        let names = match &args.again {
            Some(Some(name)) => vec![name.clone()],
            _ => wallet.inspect(batches::to_receive_again)?,
        };
        let (is_named, imported) =
            (matches!(args.again, Some(Some(_))), wallet.inspect(batches::needing_offer)?);
        if !is_named && !imported.is_empty() {
            output.warning(&format!(
                "ask the issuers of these imported credentials for offers: {}",
                all_names(&imported)
            ));
        }
        for name in names {
            // One login can bring several data sets.
            if received.iter().any(|one| one.name == name) {
                continue;
            }
            options.name = Some(name.clone());
            let again = async {
                let offer = output.waiting("the issuer", holder.offer_again(&name)).await?;
                accept(&holder, &offer, options.clone(), args, output).await
            };
            match again.await {
                Ok(more) => received.extend(more),
                Err(failure) => failed.add(failure.context(quote_invisible(&name))),
            }
        }
    }
    let total = received.len() + failed.len();
    if !received.is_empty() || total == 0 {
        show(&received, output);
    }
    for Received { name, error, .. } in &received {
        if let Some(error) = error {
            failed.add(Failure::refused(escape_hidden(error)).context(quote_invisible(name)));
        }
    }
    migration::update(&wallet, output).await;
    failed.end(total, "received")
}

/// Shows an offer, gets the transaction code or the login that it needs, and receives its credentials.
async fn accept(
    holder: &Holder,
    offer: &Offer,
    mut options: ReceiveOptions,
    args: &ReceiveArgs,
    output: &Output,
) -> Result<Vec<Received>, Failure> {
    show_offer(offer, output);
    let (code, authorization, redirect);
    let access = if offer.needs_login() {
        let earlier = offer.redirect_uri.as_deref().filter(|_| args.client_id.is_none());
        let listener = Redirect::listen(args.redirect_uri.as_deref().or(earlier)).await?;
        options.redirect_uri.clone_from(&listener.uri);
        authorization = output.waiting("the issuer", holder.authorize(offer, &options)).await?;
        output.result(
            format!(
                "Open this page, and log in:\n{}\nIf the browser does not return here, paste its last address.",
                escape_hidden(&authorization.url)
            ),
            &json!({ "login": authorization.url, "redirect_uri": listener.uri }),
        );
        redirect = listener.receive().await?;
        Access::Login { authorization: &authorization, redirect: &redirect }
    } else {
        code = transaction_code(offer, args)?;
        Access::PreAuthorized { transaction_code: code.as_deref().map(str::trim) }
    };
    let received = holder.receive(offer, access, &options);
    Ok(output.waiting("the issuer and the cluster", received).await?)
}

fn transaction_code(offer: &Offer, args: &ReceiveArgs) -> Result<Option<String>, Failure> {
    let Some(wanted) = &offer.transaction_code else { return Ok(None) };
    let ask = || {
        let hint = wanted.description.as_ref().map(|text| format!(" ({})", quote_invisible(text)));
        rpassword::prompt_password(format!("Transaction code{}: ", hint.unwrap_or_default()))
    };
    args.transaction_code.clone().map_or_else(ask, Ok).map(Some).map_err(|_| {
        Failure::usage(
            "there is no terminal to ask on; give the offer's code with --transaction-code",
        )
    })
}

fn show_offer(offer: &Offer, output: &Output) {
    let (mut text, mut credentials) =
        (format!("{} offers", quote_invisible(&offer.issuer)), vec![]);
    for offered in &offer.credentials {
        let (kind, format) = (&offered.credential_type, offered.format.kind());
        let name = offered.name.as_ref().unwrap_or(&offered.id);
        text += &format!("\n  {} ({}, {format})", quote_invisible(name), quote_invisible(kind));
        credentials.push(
            json!({ "id": offered.id, "format": format, "type": kind, "name": offered.name }),
        );
    }
    let value = json!({ "offer": {
        "issuer": offer.issuer, "credentials": credentials, "needs_login": offer.needs_login(),
        "needs_transaction_code": offer.transaction_code.is_some(),
    }});
    output.result(text, &value);
    offer.unsupported.iter().for_each(|reason| output.warning(&escape_hidden(reason)));
}

fn show(received: &[Received], output: &Output) {
    if output.is_json() {
        let as_json = |one: &Received| {
            json!({
                "name": one.name, "type": one.credential_type, "issuer": one.issuer,
                "copies": one.copies, "deferred": one.is_deferred, "device_bound": one.is_device_bound,
                "renewable": one.is_renewable, "pushed": one.is_pushed, "error": one.error, "notes": one.notes,
            })
        };
        output.value(&json!({ "received": Vec::from_iter(received.iter().map(as_json)) }));
    } else if received.is_empty() {
        output.text("no received credential needs a new issuance");
    }
    for one in received.iter().filter(|one| one.error.is_none()) {
        let state = match (one.is_deferred, one.copies) {
            (true, _) => {
                "not delivered by the issuer yet; `renew` or `watch` collects it".to_owned()
            }
            (false, 1) => "received".to_owned(),
            (false, copies) => format!("received, {copies} copies"),
        };
        let place = match one.is_device_bound {
            true => "on this device only; a new phone needs `receive --again`",
            false => "for all your devices, and for a new phone",
        };
        let renewal = match one.is_renewable {
            true => "renewable without a login, by `watch` or `renew`",
            false => "not renewable without a new offer or login",
        };
        let pushed = if one.is_pushed { "pushed" } else { "NOT pushed yet; run `push`" };
        let name = quote_invisible(&one.name);
        output.text(format!("{name}: {state}\n  {place}\n  {renewal}\n  {pushed}"));
        one.notes
            .iter()
            .for_each(|note| output.warning(&format!("{name}: {}", escape_hidden(note))));
    }
}

/// Names the credentials that `receive --again` would get, if there are any.
pub(super) fn advise(wallet: &SharedWallet, output: &Output) {
    // Advice must not fail a command that has done its work.
    let names = wallet.inspect(batches::to_receive_again).unwrap_or_default();
    if !names.is_empty() {
        let advice = "`receive --again` has these credentials issued again for this device";
        output.warning(&format!("{advice}: {}", all_names(&names)));
    }
}

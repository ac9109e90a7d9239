//! `holdfast verifier`: runs a verifier until a signal ends it.

use crate::{failure::Failure, output::Output, version::UNOPTIMISED};
use node::{
    run::open_files,
    sd_notify::{Notifier, READY, STOPPING},
    settings::LogFormat,
    signals::Signals,
    telemetry,
};
use serde_json::json;
use std::path::PathBuf;
use tokio_util::sync::CancellationToken;
use verifier::{Running, Settings, SettingsError, Verifier, settings};

/// Arguments of `holdfast verifier`.
#[derive(Debug, clap::Args)]
pub(crate) struct VerifierArgs {
    /// Settings file; `deploy/verifier.example.toml` explains every setting.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Check the settings, fetch the lists that they name, print all trust material, and exit.
    #[arg(long)]
    check: bool,
    /// Name of this instance in `peers.urls`. Default: the host name.
    #[arg(long, value_name = "NAME", env = "HOLDFAST_INSTANCE")]
    instance: Option<String>,
}

pub(crate) async fn run(args: VerifierArgs, output: &Output) -> Result<(), Failure> {
    let mut signals = Signals::catch()?;
    let unfit = |error| Failure::usage(error).context(args.config.display().to_string());
    let mut settings = Settings::load(&args.config).map_err(unfit)?;
    settings.instance = args.instance.clone().unwrap_or(settings.instance);
    let format = match settings.log.format {
        settings::LogFormat::Plain => LogFormat::Plain,
        settings::LogFormat::Json => LogFormat::Json,
    };
    telemetry::init_logs(&settings.log.filter, format, &settings.instance);
    settings.limits.connections = open_files::allowed_connections(settings.limits.connections);
    let verifier = Verifier::new(settings).map_err(unfit)?;
    if args.check {
        let trust = verifier.check().await;
        let mut lines = Vec::from_iter(trust.iter().map(ToString::to_string));
        lines.push(match trust.iter().filter(|item| item.problem.is_some()).count() {
            0 => "the settings are valid".into(),
            count => format!("the settings are valid; warnings: {count}"),
        });
        output.result(lines.join("\n"), &json!({ "valid": true, "trust": trust }));
        return Ok(());
    }

    let mut running = verifier.start().await.map_err(unfit)?;
    signals.started();
    if let Some(warning) = UNOPTIMISED {
        tracing::warn!("{warning}");
    }
    let notifier = Notifier::from_environment();
    notifier.send(READY);
    output.result(
        format_args!("verifier listening on {}", running.url()),
        &json!({ "url": running.url(), "metrics_url": running.metrics_url() }),
    );
    let drained = CancellationToken::new();
    let serve = async {
        while let Some(Some(())) = signals.drain.run_until_cancelled(signals.reload.recv()).await {
            match reload(&mut running, &args).await {
                Ok(()) => tracing::info!("identity, trust and tokens reloaded"),
                Err(error) => {
                    tracing::warn!(%error, "the old identity, trust and tokens stay in use")
                }
            }
            // A mistake in other settings must not let the TLS certificate expire.
            if let Err(error) = running.reload_tls() {
                tracing::warn!(%error, "the old TLS certificate stays in use");
            }
        }
        notifier.send(STOPPING);
        running.drain().await;
        drained.cancel();
    };
    tokio::join!(serve, notifier.feed_watchdog(|| true, drained.clone()));
    running.stop().await;
    Ok(())
}

async fn reload(running: &mut Running, args: &VerifierArgs) -> Result<(), SettingsError> {
    let mut settings = Settings::load(&args.config)?;
    settings.limits.connections = open_files::allowed_connections(settings.limits.connections);
    running.reload(settings).await
}

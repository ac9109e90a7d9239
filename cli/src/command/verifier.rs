//! `holdfast verifier`: runs a verifier until a signal ends it.

use crate::{failure::Failure, output::Output};
use node::{
    run::open_files,
    sd_notify::{Notifier, READY, STOPPING},
    settings::LogFormat,
    signals::Signals,
    telemetry,
};
use serde_json::json;
use std::path::PathBuf;
use verifier::{Settings, Verifier, settings};

/// Arguments of `holdfast verifier`.
#[derive(Debug, clap::Args)]
pub(crate) struct VerifierArgs {
    /// Settings file; `deploy/verifier.example.toml` explains every setting.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Check the settings and the files that they name, and exit.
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
    settings.instance = args.instance.unwrap_or(settings.instance);
    let format = match settings.log.format {
        settings::LogFormat::Plain => LogFormat::Plain,
        settings::LogFormat::Json => LogFormat::Json,
    };
    telemetry::init_logs(&settings.log.filter, format, &settings.instance);
    settings.limits.connections = open_files::allowed_connections(settings.limits.connections);
    let verifier = Verifier::new(settings).map_err(unfit)?;
    if args.check {
        output.result("the settings are valid", &json!({ "valid": true }));
        return Ok(());
    }

    let running = verifier.start().await.map_err(unfit)?;
    signals.started();
    let notifier = Notifier::from_environment();
    notifier.send(READY);
    output.result(
        format_args!("verifier listening on {}", running.url()),
        &json!({ "url": running.url(), "metrics_url": running.metrics_url() }),
    );
    let reload = async {
        while let Some(Some(())) = signals.drain.run_until_cancelled(signals.reload.recv()).await {
            match running.reload_tls() {
                Ok(()) => tracing::info!("certificates reloaded"),
                Err(error) => tracing::warn!(%error, "the old TLS certificate stays in use"),
            }
        }
    };
    tokio::join!(reload, notifier.feed_watchdog(|| true, signals.drain.clone()));
    notifier.send(STOPPING);
    running.stop().await;
    Ok(())
}

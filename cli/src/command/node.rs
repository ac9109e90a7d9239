//! `holdfast node`: runs one node until a signal ends it.

use crate::{failure::Failure, output::Output, version::UNOPTIMISED};
use clap::ValueEnum;
use node::{
    config::Config,
    run::{self, Ending, RunError},
    settings::LogFormat,
    signals::{self, Signals},
    telemetry,
};
use serde_json::json;
use std::{os::unix::process::CommandExt, path::PathBuf, process::Command};

/// Arguments of `holdfast node`.
#[derive(Debug, clap::Args)]
pub(crate) struct NodeArgs {
    /// Configuration file; `deploy/config.example.toml` explains every setting.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Check the settings and the files that they name, and exit. The node may be running meanwhile.
    #[arg(long)]
    check: bool,
    /// Format of log lines: plain text, or one JSON object per line (Elastic Common Schema). Overrides the
    /// configuration.
    #[arg(long, value_name = "FORMAT")]
    log: Option<Lines>,
    /// End at once when standard input does, which is when the process that started this one ends.
    #[arg(long, hide = true)]
    with_parent: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Lines {
    Plain,
    Json,
}

pub(crate) async fn run(args: NodeArgs, output: &Output) -> Result<(), Failure> {
    if args.check {
        let config = Config::load(&args.config)?;
        telemetry::init(&config)?.end().await;
        run::check(&config)?;
        output.result("the settings are valid", &json!({ "valid": true }));
        return Ok(());
    }
    // First of all: signals end the process until they are caught.
    let signals = Signals::catch()?;
    let mut json = args.log == Some(Lines::Json);
    let mut name = String::new();
    let mut ended = serve(args, signals, &mut json, &mut name).await;
    if let (Err(failure), true) = (&mut ended, json) {
        telemetry::log_end(&name, &failure.message());
        failure.is_reported = true;
    }
    ended
}

/// Runs the node. Sets `json` if the configuration selects JSON logs, and the node's name once it is known.
async fn serve(
    args: NodeArgs,
    signals: Signals,
    json: &mut bool,
    name: &mut String,
) -> Result<(), Failure> {
    let mut config = Config::load(&args.config)?;
    let format = &mut config.settings.log.format;
    match args.log {
        Some(Lines::Plain) => *format = LogFormat::Plain,
        Some(Lines::Json) => *format = LogFormat::Json,
        None => *json = *format == LogFormat::Json,
    }
    name.clone_from(&config.identity.name);
    let telemetry = telemetry::init(&config)?;
    if let Some(warning) = UNOPTIMISED {
        tracing::warn!("{warning}");
    }
    if args.with_parent {
        signals::end_with_parent();
    }
    let ended = run::run(config, signals, |local| {
        local.spawn(ops::backup::schedule::run);
        local.spawn(ops::audit::export::run);
        web::start(local)
    })
    .await;
    telemetry.end().await;
    ended.map_err(|error| match error.ending() {
        Ending::Restart => restart(error),
        Ending::Usage => Failure::usage(error),
        Ending::Refused => Failure::refused(error),
        Ending::Damaged => Failure::integrity(error),
        Ending::Unavailable => Failure::unavailable(error),
    })
}

/// Restarts this program in the same process with the same arguments. Returns only if that fails.
fn restart(error: RunError) -> Failure {
    let program = ops::cluster::process::this_program();
    let refused = Command::new(program).args(std::env::args_os().skip(1)).exec();
    Failure::unavailable(error).context(format!("the node cannot restart itself: {refused}"))
}

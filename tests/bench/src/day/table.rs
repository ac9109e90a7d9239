//! The table of a day, in Markdown.

use super::meter::Usage;
use super::wallets::Pushes;
use crate::text::number;

pub(super) fn mib(bytes: u64) -> String {
    number(bytes as f64 / f64::from(1 << 20))
}

pub(super) fn print_header(title: &str) {
    println!(
        "\n| {title} | s | written, MiB | peak memory, MiB | peak disk, MiB | mean disk, MiB | snapshots \
         | pushes/s | failed | p99, ms | KB per push | µs per push |\n|---|{}",
        "---:|".repeat(11)
    );
}

pub(super) fn print_row(step: &str, usage: &Usage, pushes: Option<&Pushes>) {
    let seconds = usage.time.as_secs_f64();
    let sizes =
        [usage.written_bytes, usage.memory_bytes, usage.peak_disk_bytes(), usage.mean_disk_bytes()];
    let sizes = sizes.map(mib).join(" | ");
    let of_pushes = pushes.map_or(["–"; 5].map(String::from), |pushes| {
        let count = pushes.count.max(1) as f64;
        [
            number(count / seconds),
            pushes.failed.to_string(),
            pushes.p99.as_millis().to_string(),
            number(usage.written_bytes as f64 / 1e3 / count),
            number(usage.cpu.as_micros() as f64 / count),
        ]
    });
    let (snapshots, of_pushes) = (usage.snapshots, of_pushes.join(" | "));
    println!("| {step} | {seconds:.0} | {sizes} | {snapshots} | {of_pushes} |");
}

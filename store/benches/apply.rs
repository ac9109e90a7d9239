//! Benchmarks of the codec and of `apply`: pushes of one record of 2,196 bytes to wallets of ten records, on RocksDB.
#![allow(clippy::unwrap_used, missing_docs)]

use std::cell::RefCell;

use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};
use store::{Command, Payload, Policy};
use test_wallet::{Draft, Edit, device, record};

/// The tests' builders of commands.
#[allow(dead_code)]
#[path = "../tests/store/support"]
mod support {
    pub(crate) mod admin;
    pub(crate) mod replica;
}

use support::replica::{GROUP, Replica};

/// Number of wallets that are pushed to in turn.
const WALLETS: usize = 64;

fn write(name: usize) -> Edit {
    Edit::Write(record(&name.to_string()), vec![name as u8; 2_196])
}

/// A push to a wallet, which it moves on.
fn push(draft: &mut Draft, edits: &[Edit]) -> Payload {
    let (push, next) = draft.push(&device("phone"), edits, draft.seq() * 1_000);
    *draft = next;
    Payload::Command(Command::Push(Box::new(push)).encode().unwrap().into())
}

fn replica() -> (Replica, Vec<Draft>) {
    let mut replica = Replica::on_disk(GROUP);
    replica.apply(&support::admin::bootstrap(Policy::default()));
    let numbers = (0..WALLETS).map(|number| number * 1_000);
    let mut drafts: Vec<_> =
        numbers.map(|number| Draft::in_group_from(number, vec![device("phone")])).collect();
    let first: Vec<_> = (0..10).map(write).collect();
    replica.apply_payloads(drafts.iter_mut().map(|draft| push(draft, &first)).collect());
    (replica, drafts)
}

fn apply(criterion: &mut Criterion) {
    for length in [1, 16, 256] {
        let (replica, mut drafts) = replica();
        let replica = RefCell::new(replica);
        let mut group = criterion.benchmark_group("apply");
        group.throughput(Throughput::Elements(length as u64));
        group.bench_function(format!("run of {length} pushes"), |timer| {
            let run = || {
                let pushes = (0..length).map(|n| push(&mut drafts[n % WALLETS], &[write(n % 10)]));
                replica.borrow_mut().append(pushes.collect())
            };
            let apply = |run| replica.borrow_mut().apply_from(run);
            timer.iter_batched(run, apply, BatchSize::PerIteration);
        });
        group.finish();
    }
}

fn read(criterion: &mut Criterion) {
    let (replica, drafts) = replica();
    criterion.bench_function("the state that a push is checked against", |timer| {
        timer.iter(|| replica.reader().stored(drafts[0].wallet).unwrap());
    });
}

fn codec(criterion: &mut Criterion) {
    let draft = Draft::in_group(vec![device("phone")]);
    let (push, _) = draft.push(&device("phone"), &[write(0)], 1_000);
    let command = Command::Push(Box::new(push));
    let bytes = command.encode().unwrap();
    criterion.bench_function("encode a push", |timer| timer.iter(|| command.encode().unwrap()));
    criterion
        .bench_function("decode a push", |timer| timer.iter(|| Command::decode(&bytes).unwrap()));
}

criterion_group!(benches, codec, apply, read);
criterion_main!(benches);

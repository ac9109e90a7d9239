//! Formats of this crate and their versions.
//!
//! | format | drawn in | frozen in |
//! |---|---|---|
//! | keys and values | [`crate::keys`], [`crate::rows`] | `tests/formats/v001_rows.hex` |
//! | commands | [`crate::command`] | `tests/formats/v001_commands.hex` |
//! | replies | [`crate::command`] | `tests/formats/v001_replies.hex` |
//! | snapshot frames | [`crate::snapshot::format`] | `tests/formats/v001_snapshot.hex` |
//! | minimum memberships, progress of a restore | [`crate::rows`] | `tests/formats/v001_restore.hex` |
//! | moves of slots | [`crate::command`], [`crate::rows`] | `tests/formats/v003_slots.hex` |
//! | registers | [`crate::rows`] | `tests/formats/v004_registers.hex` |
//! | schedule of backups | [`crate::rows`] | `tests/formats/v005_schedule.hex` |
//! | roles, epochs, activities, erasures | [`crate::command`], [`crate::rows`] | `tests/formats/v006_custody.hex` |
//! | archives, trimmed journals, approved attempts | [`crate::command`], [`crate::rows`] | `tests/formats/v007_archives.hex` |
//! | batches and deletions of registers | [`crate::command`], [`crate::rows`] | `tests/formats/v007_keys.hex` |
//! | new groups, slots of a restore | [`crate::command`], [`crate::rows`] | `tests/formats/v008_groups.hex` |
//! | bars, and the end of approvals | [`crate::command`], [`crate::rows`] | `tests/formats/v009_bars.hex` |
//! | admitted pushes, subtrees of histories | [`crate::command`], [`crate::keys`] | `tests/formats/v009_pushes.hex` |
//! | time of a restore | [`crate::rows`] | `tests/formats/v010_restore_time.hex` |
//! | audit leaves | [`crate::audit`] | `tests/formats/v001_audit.hex` |
//! | chunks, manifests, journal segments | [`crate::backup`] | `tests/formats/v001_backup.hex` |
//! | layers, lists of chunks, unfinished backups | [`crate::backup`] | `tests/formats/v011_layers.hex` |
//! | expiry of histories, forgotten wallets | [`crate::command`], [`crate::rows`] | `tests/formats/v012_expiry.hex` |
//! | summaries of wallets | [`crate::command`], [`crate::rows`] | `tests/formats/v013_summaries.hex` |
//! | readers among the members | [`crate::command`], [`crate::rows`] | `tests/formats/v014_readers.hex` |
//!
//! Values and commands begin with their version. A release reads every version from [`OLDEST`] to [`CURRENT`]
//! and writes the lowest one that holds the value. A new field needs a new version, and a new command or table a new level, each with its
//! own frozen file; existing frozen files are never edited. A new command is proposed only once every node of the cluster
//! can read it.

use types::{Envelope, Membership, WrappedKey, layout::Reader, padding::PADDED_STEP};

use crate::codec;
use crate::command::{Command, SystemCommand, WalletStep};
use crate::journal::MembershipDelta;
use crate::keys::Key;
use crate::rows::{ArchiveNote, MinMembershipRow, Register, WalletRow, decode_membership};
use crate::snapshot::format::read_rows;

/// The format level of a new cluster.
pub const FIRST_LEVEL: u8 = 1;
/// From this level on, a node may lack replicas of wallet groups. It changes no rows and no commands.
pub const SPREAD_LEVEL: u8 = 2;
/// From this level on, slots may move. It adds commands and tables, and changes none.
pub const MOVE_LEVEL: u8 = 3;
/// From this level on, group 1 has registers, and records may be larger than 256 KiB.
pub const REGISTER_LEVEL: u8 = 4;
/// From this level on, group 0 has the schedule of backups.
pub const SCHEDULE_LEVEL: u8 = 5;

/// From this level on, there are roles, several key epochs, activities, erasure certificates and described leaves.
pub const AUDIT_LEVEL: u8 = 6;
/// From this level on, the cluster knows what its backups need and how far their journal reaches.
pub const RECOVERABLE_LEVEL: u8 = 7;
/// From this level on, a cluster can add wallet groups.
pub const GROWTH_LEVEL: u8 = 8;
/// From this level on, group 1 has the bars of staff.
/// Wallets have a reserve of links for their owners, and subtrees of their histories.
pub const CONTROL_LEVEL: u8 = 9;
/// From this level on, group 0 has the time of a restore. Nodes write blob files, which the scrubs and repairs of
/// earlier programs would miss.
pub const VOLUME_LEVEL: u8 = 10;
/// From this level on, backups have layers. Earlier programs could not expire them. It changes no rows and no commands.
pub const LAYER_LEVEL: u8 = 11;
/// From this level on, histories and audit leaves expire, erased wallets lose their members, and a leaf has the time of
/// its proposer.
pub const EXPIRY_LEVEL: u8 = 12;
/// From this level on, a push leaves a summary in its wallet's row.
pub const SUMMARY_LEVEL: u8 = 13;
/// From this level on, a wallet may have readers. It adds no rows and no commands.
pub const READER_LEVEL: u8 = 14;

/// The newest format level that this release knows. It reads and writes all formats up to this level.
pub const LEVEL: u8 = READER_LEVEL;

/// The format levels that a program knows. A cluster begins a level when all its nodes run programs that know
/// it, and never goes back. Commands that need a level are not proposed before.
#[derive(Clone, Copy, Debug)]
pub struct Levels {
    /// The highest level that the program knows.
    pub known: u8,
    /// The first level at which a command may be proposed.
    pub since: fn(&Command) -> u8,
}

impl Levels {
    pub const OF_THIS_RELEASE: Levels = Levels { known: LEVEL, since };
}

fn since(command: &Command) -> u8 {
    match command {
        Command::Push(push)
        | Command::DescribedPush(push, _)
        | Command::AdmittedPush(push, _)
        | Command::SummarizedPush(push, _)
            if push.membership.as_ref().is_some_and(Membership::has_had_reader) =>
        {
            READER_LEVEL
        }
        Command::Push(push) if push.records.iter().any(|record| is_large(record.size as usize)) => {
            REGISTER_LEVEL
        }
        Command::Push(_) => FIRST_LEVEL,
        Command::DescribedPush(..) => AUDIT_LEVEL,
        Command::AdmittedPush(..) => CONTROL_LEVEL,
        Command::SummarizedPush(..) => SUMMARY_LEVEL,
        Command::System(_, command) => level_of(command),
    }
}

/// The first level at which a command may be proposed.
pub fn level_of(command: &SystemCommand) -> u8 {
    use SystemCommand::*;
    let of_row = |(key, value): (&[u8], &[u8])| match Key::decode_bare(key) {
        Ok(
            Key::Activity(..)
            | Key::Erasure(_)
            | Key::Touched(_)
            | Key::MinEpoch
            | Key::Register(Register::EPOCHS),
        ) => AUDIT_LEVEL,
        Ok(Key::Register(Register::BARS)) => CONTROL_LEVEL,
        Ok(Key::HistoryNode(..)) => CONTROL_LEVEL,
        Ok(Key::HeadPack(..) | Key::Expired(_) | Key::RetentionTime | Key::AuditStart) => {
            EXPIRY_LEVEL
        }
        Ok(Key::Membership(_)) if decode_membership(value).is_ok_and(|row| row.is_forgotten()) => {
            EXPIRY_LEVEL
        }
        Ok(Key::Membership(_))
            if decode_membership(value).is_ok_and(|row| row.has_had_reader()) =>
        {
            READER_LEVEL
        }
        Ok(Key::MinMembership(_))
            if codec::decode::<MinMembershipRow>(value)
                .is_ok_and(|row| row.membership.has_had_reader()) =>
        {
            READER_LEVEL
        }
        Ok(Key::Wallet(_)) if value.first() == Some(&WalletRow::SUMMARY_VERSION) => SUMMARY_LEVEL,
        Ok(Key::JournalStart) => RECOVERABLE_LEVEL,
        Ok(Key::Body(..)) if is_large(value.len()) => REGISTER_LEVEL,
        Ok(Key::Register(_)) => REGISTER_LEVEL,
        _ => FIRST_LEVEL,
    };
    let is_new =
        |delta: &MembershipDelta| delta.is_erasure() || WrappedKey::has_parts(&delta.data_key);
    match command {
        RestoreDeltas { deltas, .. } if deltas.iter().any(|of| of.membership.has_had_reader()) => {
            READER_LEVEL
        }
        SetRetention(_)
        | Expiry(_)
        | UseProposerTime
        | DropLocators(..)
        | Wallet(_, WalletStep::Expire(_) | WalletStep::Forget) => EXPIRY_LEVEL,
        RestoreDeltas { deltas, .. } if deltas.iter().any(|of| of.membership.is_forgotten()) => {
            EXPIRY_LEVEL
        }
        NoteArchive { note: ArchiveNote::Size { .. }, .. } => VOLUME_LEVEL,
        ChangeBars { .. } | WithdrawApprovals(_) | ApproveUntil { .. } => CONTROL_LEVEL,
        RestoreRegisters { registers, .. }
            if registers.iter().any(|of| of.id == Register::BARS) =>
        {
            CONTROL_LEVEL
        }
        Move(_) | Transfer(..) => MOVE_LEVEL,
        Groups(_) | RestoreSlots(_) => GROWTH_LEVEL,
        Reseal(_) | Retire(_) => RECOVERABLE_LEVEL,
        RestoreRegisters { registers, .. } if registers.iter().any(Register::is_deleted) => {
            RECOVERABLE_LEVEL
        }
        RestoreRegisters { registers, .. }
            if registers.iter().any(|of| of.id == Register::EPOCHS) =>
        {
            AUDIT_LEVEL
        }
        Swap(..) | RestoreRegisters { .. } => REGISTER_LEVEL,
        Schedule(_) => SCHEDULE_LEVEL,
        NoteArchive { .. } | TrimJournal(_) | ApproveAttempt { .. } | EndAttempt(_) => {
            RECOVERABLE_LEVEL
        }
        Record(_)
        | ChangeRoles { .. }
        | Approve { .. }
        | SetEpochs { .. }
        | RequireEpoch(_)
        | Rewrap(_)
        | Wallet(..) => AUDIT_LEVEL,
        RestoreDeltas { deltas, .. } if deltas.iter().any(is_new) => AUDIT_LEVEL,
        RestoreRows { rows, .. } => {
            let rows = read_rows(Reader::new("rows", rows)).unwrap_or_default();
            rows.into_iter().map(of_row).fold(FIRST_LEVEL, u8::max)
        }
        _ => FIRST_LEVEL,
    }
}

/// Whether a record of so many bytes, with one or both layers of encryption, needs [`REGISTER_LEVEL`].
pub const fn is_large(bytes: usize) -> bool {
    bytes > PADDED_STEP + 3 * Envelope::OVERHEAD
}

/// The version that a change of the formats introduced, its date as year-month-day, and one line about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormatChange {
    pub number: u8,
    pub date: &'static str,
    pub change: &'static str,
}

/// Every version, oldest first.
pub const FORMAT_LOG: &[FormatChange] = &[
    FormatChange {
        number: 1,
        date: "2026-11-21",
        change: "the first: keys, values, commands, snapshots, audit leaves",
    },
    FormatChange {
        number: 2,
        date: "2027-01-05",
        change: "a wallet's row with a summary; all other values stay in version 1",
    },
];

/// The newest version that this release writes.
pub const CURRENT: u8 = WalletRow::SUMMARY_VERSION;
/// The oldest version that this release reads.
pub const OLDEST: u8 = 1;

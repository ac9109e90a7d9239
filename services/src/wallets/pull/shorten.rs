//! Shortens a pull as its client prefers: an outline for a long history, no records if they are large, and no bytes
//! that a broken pull has brought.

use proto::v1::pull_reply::Part;
use types::Rejection;
use types::prefer::{BRIEF_BYTES, Prefer};

use super::{LIGHT_ROWS, Pull, Step, concat, missing};
use crate::error::Result;
use crate::wallets::Wallets;

impl Wallets {
    /// Applies the client's preferences to a pull that has not sent anything yet.
    pub async fn shorten(&self, mut pull: Pull, prefer: Prefer) -> Result<Pull> {
        if prefer == Prefer::default() {
            return Ok(pull);
        }
        pull.is_remedy = prefer.is_brief;
        let is_light = pull.rows_left() <= LIGHT_ROWS;
        let shorten = move || {
            pull.outline_history(prefer)?;
            if let Some(resume) = prefer.resume {
                let head = pull.reader.head_hash(pull.shown.wallet, resume.seq)?;
                pull.resume = head.is_some_and(|head| head.hash == resume.head).then_some(resume);
            }
            if prefer.is_brief && pull.has_large_records()? {
                pull.leave_out_records();
            }
            Ok(pull)
        };
        if is_light {
            self.cx.read_rows(shorten).await
        } else {
            self.cx.run_blocking(shorten).await
        }
    }
}

impl Pull {
    fn outline_history(&mut self, prefer: Prefer) -> Result<()> {
        let found = self.steps.iter().enumerate().find_map(|(at, step)| match step {
            Step::HeadHashes { next, last } => Some((at, prefer.outline(next - 1, *last)?)),
            _ => None,
        });
        let Some((at, outline)) = found else { return Ok(()) };
        let (reader, wallet) = (&self.reader, self.shown.wallet);
        let row = reader.wallet(wallet)?.ok_or(Rejection::NotFound)?;
        let words: Result<_> = outline.words(
            |seq| Ok(reader.head_hash(wallet, seq)?.ok_or_else(|| missing("a head hash"))?.hash),
            |level, index| Ok(reader.history_subtree(&row, level, index)?),
        );
        self.steps[at] = Step::HeadHashes { next: outline.until() + 1, last: self.shown.seq };
        self.steps.insert(at, Step::Ready(Part::HeadHashes(concat(words?.into_iter()))));
        Ok(())
    }

    fn has_large_records(&self) -> Result<bool> {
        let mut bytes = 0;
        for step in &self.steps {
            let Step::Envelopes(changed) = step else { continue };
            for (id, _) in changed {
                bytes +=
                    self.reader.entry(self.shown.wallet, *id)?.map_or(0, |row| u64::from(row.size));
                if bytes > BRIEF_BYTES {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// A full list without entries tells the client that the records are left out.
    fn leave_out_records(&mut self) {
        self.steps.retain(|step| {
            !matches!(step, Step::Envelopes(_) | Step::Ready(Part::Entries(_) | Part::Removed(_)))
        });
        if let Some(Step::Ready(Part::Start(start))) = self.steps.front_mut() {
            start.full = true;
        }
    }
}

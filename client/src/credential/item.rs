//! The items of a file, each with the name that its record gets.

use credentials::{CredentialError, Details, Thumbprint};
use sync::record::Record;

use super::batch::Batch;
use super::filing::{Filing, with_remark};

type Result<T> = std::result::Result<T, CredentialError>;

/// A credential, a holder's key, or another file.
pub struct Item {
    /// The file's name, numbered from its second credential on.
    pub name: String,
    pub(crate) parsed: credentials::Item,
    /// Set for a received credential, whose first copy is `parsed`.
    pub(crate) batch: Option<Box<Batch>>,
}

impl Item {
    /// Reads a file, and returns at least one item. Fails if a credential in it is damaged, or if it exceeds 8 MiB.
    pub fn read_all(name: &str, file: &[u8]) -> Result<Vec<Self>> {
        Self::read_each(name, file)?.into_iter().collect()
    }

    /// Like [`Item::read_all`], but a damaged entry of a list fails by itself.
    pub fn read_each(name: &str, file: &[u8]) -> Result<Vec<Result<Self>>> {
        if let Some(batch) = Batch::read(file) {
            let parsed = batch.copy(0).map_or_else(|| credentials::Item::unread(file), Ok)?;
            return Ok(vec![Ok(Self { name: name.to_owned(), parsed, batch: Some(batch.into()) })]);
        }
        let numbered = (2_u32..).map(|number| with_remark(name, &number.to_string()));
        let names = [name.to_owned()].into_iter().chain(numbered);
        let items = credentials::Item::read_each(name, file)?.into_iter().zip(names);
        Ok(items.map(|(parsed, name)| Ok(Self { name, parsed: parsed?, batch: None })).collect())
    }

    /// Takes a file without reading it. Fails if it exceeds 8 MiB.
    pub fn unread(name: &str, file: &[u8]) -> Result<Self> {
        Ok(Self { name: name.to_owned(), parsed: credentials::Item::unread(file)?, batch: None })
    }

    /// Reads the content of a record again.
    pub(crate) fn of_stored(name: &str, file: &[u8]) -> Option<Self> {
        Self::read_all(name, file).ok().filter(|items| items.len() == 1)?.pop()
    }

    /// Type, issuer, validity and claims of a credential.
    pub fn details(&self) -> Option<&Details> {
        self.parsed.details()
    }

    /// A credential as OpenID4VCI delivers it, without anything that its file adds.
    pub fn token(&self) -> Option<&str> {
        self.parsed.token()
    }

    /// The thumbprint, if this is a holder's private key.
    pub fn holder_key(&self) -> Option<&Thumbprint> {
        self.parsed.holder_key()
    }

    /// Remarks for the user: checks that were not possible, and why a file is opaque.
    pub fn notes(&self) -> &[String] {
        if self.batch.is_some() { &[] } else { self.parsed.notes() }
    }

    /// Converts the item for [`Credentials::add`](crate::Credentials::add). `holds` is as in [`Filing::new`].
    pub fn filing(&self, holds: impl Fn(&Thumbprint) -> bool) -> Filing {
        if let Some(batch) = &self.batch {
            return batch.filing(&self.name);
        }
        let record = Record::new(self.parsed.kind(), &self.name, self.parsed.bytes());
        Filing::of(record, self.details(), self.holder_key(), holds)
    }
}

//! The clusters of several residency regions, of which a user chooses one.
//!
//! The choice is made on the device, and yields the [`Settings`] of one cluster. Creation, recovery and pairing take
//! only those, so no other region learns of the user.

use types::WalletId;

use crate::settings::Settings;
use crate::wallet::CreateOptions;

/// A residency region and its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Region {
    /// The name that users see and type.
    pub name: String,
    /// The number with which its cluster was bootstrapped, and the first byte of its wallets' ids.
    pub id: u8,
    /// Its cluster.
    pub settings: Settings,
}

impl Region {
    /// Describes a region.
    pub fn new(name: impl Into<String>, id: u8, settings: Settings) -> Self {
        Self { name: name.into(), id, settings }
    }

    /// Returns `options` for a wallet in this region.
    pub fn create_options(&self, options: CreateOptions) -> CreateOptions {
        CreateOptions { region: self.id, ..options }
    }

    fn is_called(&self, choice: &str) -> bool {
        choice.parse() == Ok(self.id) || self.name.to_lowercase() == choice.to_lowercase()
    }
}

/// The regions that an app offers.
///
/// ```
/// use holdfast_client::{Region, Regions, Settings};
///
/// let cluster = |url: &str| Settings { endpoints: vec![url.into()], ca_pem: String::new() };
/// let regions = Regions::new(vec![
///     Region::new("Germany", 1, cluster("https://de.wallets.example:443")),
///     Region::new("Sweden", 2, cluster("https://se.wallets.example:443")),
/// ])?;
///
/// assert!(regions.choose(None).is_err());
/// assert_eq!(regions.choose(Some("sweden"))?.id, 2);
/// # Ok::<(), holdfast_client::RegionError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Regions(Vec<Region>);

/// A list of regions, or a choice among them, cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum RegionError {
    #[error("the list of regions is invalid: {0}")]
    Invalid(String),
    #[error("there are several regions; choose one of {0}")]
    NotChosen(String),
    #[error("there is no such region; choose one of {0}")]
    Unknown(String),
}

impl Regions {
    /// Checks that there is a region, that names are printable and no numbers, and that no name or id repeats.
    pub fn new(regions: Vec<Region>) -> Result<Self, RegionError> {
        for (at, Region { name, id, .. }) in regions.iter().enumerate() {
            let is_printable = !name.contains(char::is_control) && name.trim() == name;
            let problem = if !is_printable || name.is_empty() || name.parse::<i64>().is_ok() {
                "needs a printable name that is no number"
            } else if regions[..at].iter().any(|other| other.id == *id || other.is_called(name)) {
                "has the name or the id of another region"
            } else {
                continue;
            };
            return Err(RegionError::Invalid(format!("region {id} ({name:?}) {problem}")));
        }
        if regions.is_empty() {
            return Err(RegionError::Invalid("it is empty".to_owned()));
        }
        Ok(Self(regions))
    }

    /// All regions, in the given order.
    pub fn all(&self) -> &[Region] {
        &self.0
    }

    /// The region with this id, or with this name in any case. Only a single region needs no choice.
    pub fn choose(&self, choice: Option<&str>) -> Result<&Region, RegionError> {
        let names = || {
            let named = |region: &Region| format!("{} ({})", region.name, region.id);
            Vec::from_iter(self.0.iter().map(named)).join(", ")
        };
        match (choice, self.all()) {
            (None, [only]) => Ok(only),
            (None, _) => Err(RegionError::NotChosen(names())),
            (Some(choice), all) => {
                let found = all.iter().find(|region| region.is_called(choice.trim()));
                found.ok_or_else(|| RegionError::Unknown(names()))
            }
        }
    }

    /// The region of a wallet.
    pub fn of_wallet(&self, wallet: &WalletId) -> Option<&Region> {
        self.0.iter().find(|region| region.id == wallet.region())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn regions(list: &[(&str, u8)]) -> Result<Regions, RegionError> {
        let region = |&(name, id): &(&str, u8)| Region::new(name, id, Settings::default());
        Regions::new(list.iter().map(region).collect())
    }

    #[test]
    fn a_region_is_chosen_by_name_or_id_and_by_default_only_if_it_is_alone() {
        let (one, two) = (regions(&[("EU", 3)]), regions(&[("Österreich", 0), ("EU", 3)]));
        let (one, two) = (one.unwrap(), two.unwrap());
        let names = "Österreich (0), EU (3)".to_owned();

        assert_eq!(one.choose(None).unwrap().id, 3);
        assert_eq!(two.choose(Some(" österreich")).unwrap().id, 0);
        assert_eq!(two.choose(Some("3")).unwrap().name, "EU");
        assert_eq!(two.choose(None), Err(RegionError::NotChosen(names.clone())));
        assert_eq!(two.choose(Some("1")), Err(RegionError::Unknown(names)));
        assert_eq!(two.of_wallet(&WalletId::from_bytes([3; 32])).unwrap().name, "EU");
    }

    #[test]
    fn an_ambiguous_list_is_refused() {
        let lists: [&[_]; 6] = [
            &[],
            &[("", 1)],
            &[("2", 1)],
            &[("a\x1b[2J", 1)],
            &[("a", 1), ("A", 2)],
            &[("a", 1), ("b", 1)],
        ];
        for list in lists {
            assert!(matches!(regions(list), Err(RegionError::Invalid(_))), "{list:?}");
        }
    }
}

//! Where a wallet is stored: its region, and the data centres that the cluster names with each session.
//!
//! The region is part of the wallet's id. The data centres are the word of the cluster, which a device cannot verify.

use futures::future::BoxFuture;

use crate::clock;
use crate::error::Result;
use crate::wallet::Wallet;

/// Note with the data centres, and the time at which the cluster named them.
const NOTE: &str = "data centres";

/// Where a wallet is stored, as far as this device knows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Residency {
    /// The id of its region.
    pub region: u8,
    /// The data centres with a replica, sorted. Empty if the cluster has not named them.
    pub data_centres: Vec<String>,
    /// When the cluster named them, in Unix seconds by this device's clock.
    pub time_s: Option<u64>,
}

impl Wallet {
    /// Where the wallet is stored. Works offline.
    pub fn residency(&self) -> Result<Residency> {
        let (data_centres, time_s) = self.local.note(NOTE)?.unwrap_or_default();
        Ok(Residency { region: self.id().region(), data_centres, time_s })
    }

    /// Asks the cluster where the wallet is stored. An older cluster names no data centres. Fails like
    /// [`Wallet::pull`].
    pub fn refresh_residency(&mut self) -> BoxFuture<'_, Result<Residency>> {
        Box::pin(async move {
            self.connection.set_session(None);
            let session = self.take_session().await?;
            self.store_data_centres(&session.data_centres)?;
            self.residency()
        })
    }

    /// Keeps the data centres of a new session. Writes only if they have changed.
    pub(in crate::wallet) fn note_data_centres(&self, names: &[String]) -> Result<()> {
        if names.is_empty() || self.residency()?.data_centres == names {
            return Ok(());
        }
        self.store_data_centres(names)
    }

    fn store_data_centres(&self, names: &[String]) -> Result<()> {
        let time_s = (!names.is_empty()).then(clock::now_s);
        Ok(self.local.set_note(NOTE, &(names, time_s))?)
    }
}

#[cfg(test)]
mod tests {
    use crate::wallet::tests::create;

    #[tokio::test(start_paused = true)]
    async fn a_cluster_that_names_no_data_centres_leaves_them_unknown() {
        let (_fake, mut phone, _) = create().await;
        phone.note_data_centres(&["north".to_owned()]).unwrap();

        phone.pull().await.unwrap();
        assert_eq!(phone.residency().unwrap().data_centres, ["north"]);
        let asked = phone.refresh_residency().await.unwrap();
        assert_eq!((asked.region, asked.data_centres.len(), asked.time_s), (0, 0, None));
    }
}

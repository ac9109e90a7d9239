//! Where a wallet is stored: its region, and the data centres that the cluster names with each session.
//!
//! The region is part of the wallet's id. The data centres are the word of the cluster, which a device cannot verify.

use crate::error::Result;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::connection::DATA_CENTRES_NOTE;
use crate::wallet::records::Records;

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

pub(crate) fn residency(records: &Records) -> Result<Residency> {
    let (data_centres, time_s) = records.local.note(DATA_CENTRES_NOTE)?.unwrap_or_default();
    Ok(Residency { region: records.wallet().region(), data_centres, time_s })
}

/// Asks the cluster where the wallet is stored. An older cluster names no data centres.
pub(crate) async fn refresh_residency(exchange: &mut Exchange) -> Result<Residency> {
    exchange.connection.set_session(None);
    let session = exchange.take_session().await?;
    exchange.note_data_centres(&session.data_centres)?;
    residency(&exchange.records)
}

#[cfg(test)]
mod tests {
    use crate::wallet::tests::create;

    #[tokio::test(start_paused = true)]
    async fn a_cluster_that_names_no_data_centres_leaves_them_unknown() {
        let (_fake, mut phone, _) = create().await;
        phone.core.exchange.note_data_centres(&["north".to_owned()]).unwrap();

        phone.pull().await.unwrap();
        assert_eq!(phone.residency().unwrap().data_centres, ["north"]);
        let asked = phone.refresh_residency().await.unwrap();
        assert_eq!((asked.region, asked.data_centres.len(), asked.time_s), (0, 0, None));
    }
}

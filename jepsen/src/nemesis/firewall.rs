//! Wrong rules of a firewall, which drop only some packets of a node: by port, direction or size.

use super::Filter;
use crate::{
    cluster::TestCluster,
    net::{
        CLIENTS, Harm,
        shapes::{Links, around},
    },
};

/// The harms that make up a filter around a node, each with its links.
pub(super) fn rules(cluster: &TestCluster, filter: Filter, node: usize) -> Vec<(Harm, Links)> {
    let nodes = cluster.cluster.nodes();
    let both_ways = around(&[node], cluster.count());
    let incoming: Links = both_ways.iter().copied().filter(|(_, to)| *to == node).collect();
    let outgoing = &both_ways - &incoming;
    let close_peer_port =
        |(from, to): (usize, usize)| (closed(&nodes[to].peer), Links::from([(from, to)]));

    match filter {
        Filter::Incoming => vec![(closed(&nodes[node].peer), incoming)],
        Filter::Outgoing => outgoing.into_iter().map(close_peer_port).collect(),
        Filter::Ports => {
            let with_clients = &incoming | &Links::from([(CLIENTS, node)]);
            let peer_port = (closed(&nodes[node].peer), incoming);
            vec![peer_port, (closed(&nodes[node].endpoint), with_clients)]
        }
        Filter::Large => vec![(Harm::Large, both_ways)],
        Filter::LargeOutgoing => vec![(Harm::Large, outgoing)],
    }
}

/// Closes the port of an address. The cluster has written each address with its port.
fn closed(address: &str) -> Harm {
    let port = address.rsplit(':').next().and_then(|port| port.parse().ok());
    Harm::Port(port.unwrap_or_default())
}

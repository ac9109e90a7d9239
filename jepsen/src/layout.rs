//! The layouts that the manual recommends: a witness beside two data centres, and a distance between data centres.

use crate::{cluster::HarnessError, net::Net};
use ops::cluster::Options;
use std::time::Duration;

/// How a cluster differs from data nodes that stand side by side.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// The only node of the third data centre is a witness. It is the last node.
    pub has_witness: bool,
    /// Round trip between nodes of different data centres.
    pub round_trip: Duration,
}

impl Layout {
    /// How many of so many nodes serve clients. They come first.
    pub(crate) fn data_nodes(self, nodes: usize) -> usize {
        nodes - usize::from(self.has_witness)
    }

    /// Applies the layout to a cluster that has not started yet, and to its network.
    pub(crate) fn apply(self, options: &mut Options, net: &Net) -> Result<(), HarnessError> {
        if self.has_witness {
            let [.., other, witness] = &mut options.nodes[..] else { return Err(no_third_place()) };
            if other.dc == witness.dc {
                return Err(no_third_place());
            }
            witness.overrides.insert("role".to_owned(), "witness".into());
        }

        if !self.round_trip.is_zero() {
            let dcs: Vec<&str> = options.nodes.iter().map(|node| node.dc.as_str()).collect();
            net.delay(&dcs, self.round_trip).map_err(|error| {
                let remedy = "run as root with ip, nft and /dev/net/tun, or remove --round-trip-ms";
                HarnessError::Layout(format!("delay the packets: {error}; {remedy}"))
            })?;
        }
        Ok(())
    }

    /// The arguments of `jepsen run` that name this layout.
    pub(crate) fn arguments(self) -> String {
        let mut arguments = String::new();
        if self.has_witness {
            arguments += " --witness";
        }
        if !self.round_trip.is_zero() {
            arguments += &format!(" --round-trip-ms {}", self.round_trip.as_millis());
        }
        arguments
    }
}

fn no_third_place() -> HarnessError {
    HarnessError::Layout("a witness needs a data centre of its own; use --nodes 3 or 5".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::setup::cluster_options;

    fn apply(layout: Layout, nodes: usize) -> Result<Options, String> {
        let mut options = cluster_options(nodes, 1, "holdfast".into(), "cluster".into()).unwrap();
        let applied = layout.apply(&mut options, &Net::start(nodes, true));
        applied.map(|()| options).map_err(|error| error.to_string())
    }

    #[test]
    fn the_witness_is_alone_in_the_third_data_centre() {
        let layout = Layout { has_witness: true, ..Layout::default() };

        for nodes in [3, 5] {
            let options = apply(layout, nodes).unwrap();
            for node in options.nodes {
                assert_eq!(node.overrides.contains_key("role"), node.dc == "dc3", "{node:?}");
            }
        }
        assert!(apply(layout, 6).is_err_and(|error| error.contains("--nodes 3 or 5")));
    }

    #[test]
    fn a_delay_that_cannot_be_added_is_refused() {
        let layout = Layout { round_trip: Duration::from_millis(30), ..Layout::default() };

        assert!(apply(layout, 3).is_err_and(|error| error.contains("run as root")));
    }
}

//! Shapes of network partitions: pure functions from the nodes in some order, and a victim, to the
//! directed links to cut.
//!
//! A link (a, b) that is cut carries nothing from a to b; while it is not cut, b *hears* a. With three
//! nodes or more, every shape cuts something.

use super::DCS;

/// Directed links.
pub(super) type Links = Vec<(u64, u64)>;

/// The shape of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// Two halves that do not hear each other.
    Halves,
    /// The victim hears no node, and no node hears it.
    Isolated,
    /// The victim hears no node, but all others hear it.
    Deaf,
    /// The victim hears all others, but no node hears it.
    Mute,
    /// Two halves that do not hear each other, and one node between them that is connected to both.
    Bridge,
    /// Every node hears just enough neighbours for a majority, and no two nodes have the same majority.
    Ring,
    /// The victim's data centre and all other nodes do not hear each other.
    DataCentre,
}

impl Shape {
    /// All shapes.
    pub(super) const ALL: [Shape; 7] = [
        Shape::Halves,
        Shape::Isolated,
        Shape::Deaf,
        Shape::Mute,
        Shape::Bridge,
        Shape::Ring,
        Shape::DataCentre,
    ];

    /// The event counter for segments that do not get through because of this shape.
    pub(super) fn counter(self) -> &'static str {
        match self {
            Shape::Halves => "segments held between halves",
            Shape::Isolated => "segments held around one isolated",
            Shape::Deaf => "segments held before one deaf",
            Shape::Mute => "segments held behind one mute",
            Shape::Bridge => "segments held beside a bridge",
            Shape::Ring => "segments held across a ring",
            Shape::DataCentre => "segments held around a data centre",
        }
    }

    /// The links to cut among the nodes in this order.
    pub(super) fn links(self, order: &[u64], victim: u64) -> Links {
        let others: Vec<u64> = order.iter().copied().filter(|id| *id != victim).collect();
        let half = order.len() / 2;
        match self {
            Shape::Halves => both(&order[..half], &order[half..]),
            Shape::Isolated => both(&[victim], &others),
            Shape::Deaf => one_way(&others, &[victim]),
            Shape::Mute => one_way(&[victim], &others),
            Shape::Bridge => both(&order[..half], &order[half + 1..]),
            Shape::Ring => ring(order),
            Shape::DataCentre => {
                let (here, there): (Vec<u64>, Vec<u64>) =
                    order.iter().copied().partition(|id| dc(*id) == dc(victim));
                both(&here, &there)
            }
        }
    }
}

fn dc(node: u64) -> &'static str {
    DCS[node as usize - 1]
}

/// The links from one set of nodes to another.
pub(super) fn one_way(from: &[u64], to: &[u64]) -> Links {
    from.iter().flat_map(|from| to.iter().map(|to| (*from, *to))).collect()
}

/// The links between two sets of nodes, in both directions.
pub(super) fn both(one: &[u64], other: &[u64]) -> Links {
    one_way(one, other).into_iter().chain(one_way(other, one)).collect()
}

/// Every node hears as many nodes before it in the ring as behind it, and one more before it if a
/// majority needs it. Of three nodes, each hears one, and no two hear each other.
fn ring(order: &[u64]) -> Links {
    let count = order.len();
    let heard = count / 2;
    let (before, behind) = (heard.div_ceil(2), heard / 2);
    let pairs = (0..count).flat_map(|place| (1..count).map(move |step| (place, step)));
    let far = pairs.filter(|(_, step)| *step > before && count - step > behind);
    far.map(|(place, step)| (order[(place + count - step) % count], order[place])).collect()
}

/// With three nodes or more, every shape cuts exactly the links that its name implies. It cuts no node
/// from itself, and no link twice, which would be restored too early.
#[test]
fn every_shape_cuts_the_links_of_its_name() {
    for count in 3..=DCS.len() as u64 {
        let order: Vec<u64> = (1..=count).rev().collect();
        for (shape, victim) in Shape::ALL.into_iter().flat_map(|shape| [(shape, 1), (shape, count)])
        {
            let links = shape.links(&order, victim);
            let once: std::collections::BTreeSet<_> = links.iter().copied().collect();
            assert_eq!(once.len(), links.len(), "{shape:?} of {count}");
            assert!(links.iter().all(|(from, to)| from != to), "{shape:?} of {count}");
            let heard = |node: u64| {
                order
                    .iter()
                    .filter(|other| **other != node && !once.contains(&(**other, node)))
                    .count()
            };
            let hears: Vec<usize> = order.iter().map(|node| heard(*node)).collect();
            let all = count as usize - 1;
            match shape {
                Shape::Ring => assert!(hears.iter().all(|heard| *heard == count as usize / 2)),
                Shape::Bridge => assert_eq!(hears.iter().filter(|heard| **heard == all).count(), 1),
                Shape::Deaf => assert_eq!((heard(victim), links.len()), (0, all)),
                Shape::Mute => {
                    assert!(links.iter().all(|(from, _)| *from == victim) && links.len() == all);
                }
                Shape::Isolated => assert_eq!((heard(victim), links.len()), (0, 2 * all)),
                Shape::Halves => assert!(hears.iter().all(|heard| *heard < all)),
                Shape::DataCentre => {
                    assert!(
                        links.iter().all(|(from, to)| dc(*from) != dc(*to)) && heard(victim) < 2
                    );
                }
            }
        }
    }
}

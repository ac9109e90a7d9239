//! Shapes of partitions: the directed links to cut around a node.
//!
//! A cut of (a, b) stops packets from a to b. While that link is whole, b *hears* a.

use rand::{RngExt, rngs::StdRng, seq::SliceRandom};
use serde::Serialize;
use std::collections::BTreeSet;

/// Directed links between nodes.
pub type Links = BTreeSet<(usize, usize)>;

/// Shape of a partition around a node, its centre.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// The centre hears no node, and no node hears it.
    Isolated,
    /// The others hear the centre, and it hears no node: a leader must notice by itself that it no longer leads.
    Deaf,
    /// The centre hears the others, and no node hears it: followers must elect, and a leader must step down.
    Mute,
    /// The centre is in a minority that does not hear the others and is not heard by them.
    Halves,
    /// Two sides do not hear each other. The centre hears both, and both hear it.
    Bridge,
    /// Every node hears a majority, and no two nodes hear the same one.
    Ring,
    /// The nodes of the centre's data centre are cut off from all others.
    DataCentre,
    /// The first two data centres lose their link, and the third reaches both. The centre does not matter.
    BetweenDataCentres,
}

impl Shape {
    /// The links that this shape cuts among three or more nodes. `dcs` has the data centre of each node.
    pub fn links(self, dcs: &[&str], centre: usize, random: &mut StdRng) -> Links {
        let mut others: Vec<usize> = (0..dcs.len()).filter(|node| *node != centre).collect();
        others.shuffle(random);
        match self {
            Shape::Isolated => both(&[centre], &others),
            Shape::Deaf => one_way(&others, &[centre]),
            Shape::Mute => one_way(&[centre], &others),
            Shape::Halves => {
                let more = random.random_range(0..others.len() / 2);
                both(&[&others[..more], &[centre]].concat(), &others[more..])
            }
            Shape::Bridge => {
                let (one, other) = others.split_at(others.len() / 2);
                both(one, other)
            }
            Shape::Ring => ring(&[&[centre][..], &others].concat()),
            Shape::DataCentre => {
                let is_inside = |node: &usize| dcs[*node] == dcs[centre];
                let (inside, outside): (Vec<usize>, Vec<usize>) =
                    (0..dcs.len()).partition(is_inside);
                both(&inside, &outside)
            }
            Shape::BetweenDataCentres => {
                let [one, other] = sides(dcs);
                both(&one, &other)
            }
        }
    }
}

/// The nodes of the first data centre, and those of the second.
pub(crate) fn sides(dcs: &[&str]) -> [Vec<usize>; 2] {
    let second = dcs.iter().find(|dc| Some(*dc) != dcs.first());
    [dcs.first(), second].map(|dc| (0..dcs.len()).filter(|node| dcs.get(*node) == dc).collect())
}

/// All links between these nodes and the others, in both directions.
pub fn around(nodes: &[usize], count: usize) -> Links {
    let others: Vec<usize> = (0..count).collect();
    both(nodes, &others)
}

fn one_way(from: &[usize], to: &[usize]) -> Links {
    let links = from.iter().flat_map(|from| to.iter().map(|to| (*from, *to)));
    links.filter(|(from, to)| from != to).collect()
}

fn both(one: &[usize], other: &[usize]) -> Links {
    one_way(one, other).into_iter().chain(one_way(other, one)).collect()
}

/// Every node hears as many neighbours in a ring as make a majority with itself: as many before it as after it,
/// and one more before it if their number is odd.
fn ring(order: &[usize]) -> Links {
    let count = order.len();
    let heard = count / 2;
    let (before, after) = (heard.div_ceil(2), heard / 2);
    let mut links = Links::new();
    for (place, node) in order.iter().enumerate() {
        for step in (before + 1)..(count - after) {
            links.insert((order[(place + count - step) % count], *node));
        }
    }
    links
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    /// The nodes that a node hears, including itself.
    fn heard(node: usize, links: &Links) -> BTreeSet<usize> {
        (0..5).filter(|other| !links.contains(&(*other, node))).collect()
    }

    #[test]
    fn each_shape_leaves_the_links_that_it_describes() {
        let dcs = ["dc1", "dc1", "dc2", "dc2", "dc3"];
        let all: BTreeSet<usize> = (0..5).collect();
        let alone = BTreeSet::from([1]);
        for seed in 0..50 {
            let views = |shape: Shape| -> Vec<BTreeSet<usize>> {
                let links = shape.links(&dcs, 1, &mut StdRng::seed_from_u64(seed));
                (0..5).map(|node| heard(node, &links)).collect()
            };
            let isolated = views(Shape::Isolated);
            assert!(isolated[1] == alone && isolated[0].len() == 4);
            let deaf = views(Shape::Deaf);
            assert!(deaf[1] == alone && deaf[0] == all);
            let mute = views(Shape::Mute);
            assert!(mute[1] == all && mute[0].len() == 4);
            let halves = views(Shape::Halves);
            assert!(halves[1].len() <= 2 && halves.iter().any(|view| view.len() > 2));
            let bridge = views(Shape::Bridge);
            assert!(bridge[1] == all && bridge.iter().filter(|view| view.len() == 3).count() == 4);
            let ring = views(Shape::Ring);
            assert!(ring.iter().all(|view| view.len() == 3));
            assert_eq!(ring.iter().collect::<BTreeSet<_>>().len(), 5);
            let data_centre = views(Shape::DataCentre);
            assert!(data_centre[1] == BTreeSet::from([0, 1]) && data_centre[4].len() == 3);
            let between = views(Shape::BetweenDataCentres);
            assert_eq!(between[1], BTreeSet::from([0, 1, 4]));
            assert!(between[2] == BTreeSet::from([2, 3, 4]) && between[4] == all);
        }
    }
}

use std::cell::Cell;

use proto::v1::ErrorDetail;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::time::sleep;

use super::*;
use crate::cluster::nodes::RequestError;

const BATCHES: usize = 200;

/// Accepts numbered batches in order, as a group does.
#[derive(Default)]
struct Group {
    next: Cell<usize>,
    refused: Cell<usize>,
    pending: Cell<usize>,
    most_pending: Cell<usize>,
}

impl Group {
    async fn receive(
        &self,
        numbers: impl Iterator<Item = usize>,
        delay_ms: impl Fn(usize) -> u64,
    ) -> Result<()> {
        self.receive_through(&Semaphore::new(NODE_WINDOW), numbers, delay_ms).await
    }

    async fn receive_through(
        &self,
        node: &Semaphore,
        numbers: impl Iterator<Item = usize>,
        delay_ms: impl Fn(usize) -> u64,
    ) -> Result<()> {
        let (batches, ready) = mpsc::channel(BATCHES);
        numbers.for_each(move |number| batches.try_send(number).unwrap());
        send_in_order(ready, node, async |number| self.accept(number, delay_ms(number)).await).await
    }

    async fn accept(&self, number: usize, delay_ms: u64) -> Result<()> {
        self.pending.update(|pending| pending + 1);
        self.most_pending.update(|most| most.max(self.pending.get()));
        sleep(Duration::from_millis(delay_ms)).await;
        self.pending.update(|pending| pending - 1);
        if number == self.next.get() {
            self.next.set(number + 1);
            return Ok(());
        }
        self.refused.update(|refused| refused + 1);
        let detail = ErrorDetail { code: "restore_gap".into(), ..ErrorDetail::default() };
        let status = proto::convert::status_with_detail(tonic::Code::FailedPrecondition, &detail);
        Err(RequestError::Status { endpoint: "n1".into(), status: status.into() }.into())
    }
}

#[tokio::test(start_paused = true)]
async fn batches_that_overtake_each_other_all_arrive_and_few_are_repeated() {
    for seed in 0..50 {
        let (group, mut random) = (Group::default(), StdRng::seed_from_u64(seed));
        let delays = Vec::from_iter((0..BATCHES).map(|_| random.random_range(1..50)));

        group.receive(0..BATCHES, |number| delays[number]).await.unwrap();

        assert_eq!(group.next.get(), BATCHES, "seed {seed}");
        assert!((1..BATCHES / 3).contains(&group.refused.get()), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_fast_link_carries_several_batches_at_once() {
    for (delay_ms, expected) in [(50, WINDOW), (900, 1)] {
        let group = Group::default();

        group.receive(0..BATCHES, |number| delay_ms + number as u64).await.unwrap();

        assert_eq!((group.most_pending.get(), group.refused.get()), (expected, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn groups_share_the_window_of_their_node_also_while_they_repeat_batches() {
    let (groups, node) = ([(); 2].map(|()| Group::default()), Semaphore::new(3));
    let (began, delay_ms) = (Instant::now(), |number: usize| [30, 10, 10][number % 3]);

    let sent = groups.iter().map(|group| group.receive_through(&node, 0..BATCHES, delay_ms));
    futures::future::try_join_all(sent).await.unwrap();

    assert!(groups.iter().all(|group| group.next.get() == BATCHES && group.refused.get() > 0));
    assert!(
        began.elapsed() >= Duration::from_millis(2 * (0..BATCHES).map(delay_ms).sum::<u64>() / 3)
    );
}

#[test]
fn four_groups_of_a_leader_get_two_batches_each_whichever_parts_send_them() {
    let divisions: [&[usize]; 7] = [&[4], &[3, 1], &[2, 2], &[1, 1, 1, 1], &[3], &[2, 1], &[1]];
    for division in divisions {
        let groups = division.iter().sum();
        let window = |&own_groups: &usize| NodeLoad { groups, own_groups }.window(4);

        let windows = Vec::from_iter(division.iter().map(window));

        assert!(windows.iter().sum::<usize>() <= NODE_WINDOW, "{division:?}");
        for (window, own_groups) in windows.iter().zip(division) {
            assert!(*window >= 2 * own_groups, "{division:?}");
        }
    }
}

#[test]
fn a_part_can_send_to_a_node_that_leads_few_or_none_of_its_groups() {
    assert_eq!(NodeLoad { groups: 21, own_groups: 1 }.window(4), 1);
    assert_eq!(NodeLoad::default().window(4), 2);
    assert_eq!(NodeLoad::default().window(1), NODE_WINDOW);
}

#[tokio::test(start_paused = true)]
async fn a_real_gap_fails_the_restore() {
    let group = Group::default();

    let sent = group.receive((0..BATCHES).filter(|number| *number != 20), |_| 1).await;

    assert!(sent.is_err());
    assert_eq!(group.next.get(), 20);
}

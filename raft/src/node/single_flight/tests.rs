use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{Notify, Semaphore};

use super::SingleFlight;

/// Callers that arrive during a run share the result of the next run.
#[tokio::test]
async fn late_comers_share_the_next_round() {
    let (begun, gate) = (Arc::new(Notify::new()), Arc::new(Semaphore::new(0)));
    let count = Arc::new(AtomicU64::new(0));
    let runs = {
        let (begun, gate, count) = (begun.clone(), gate.clone(), count.clone());
        SingleFlight::<u64, ()>::new((), move || {
            let (begun, gate, count) = (begun.clone(), gate.clone(), count.clone());
            async move {
                let number = count.fetch_add(1, Ordering::SeqCst) + 1;
                begun.notify_one();
                gate.acquire().await.unwrap().forget();
                Ok(number)
            }
        })
    };
    let join = || {
        let runs = runs.clone();
        tokio::spawn(async move { runs.join().await.unwrap() })
    };
    let first = join();
    begun.notified().await;
    let late: Vec<_> = (0..10).map(|_| join()).collect();
    while runs.waiting() < 10 {
        tokio::task::yield_now().await;
    }
    gate.add_permits(1);
    assert_eq!(first.await.unwrap(), 1);
    gate.add_permits(1);
    for late in late {
        assert_eq!(late.await.unwrap(), 2, "never the round that had begun before");
    }
    assert_eq!(count.load(Ordering::SeqCst), 2);
}

/// Callers get an error when a run panics, and the next run starts normally.
#[tokio::test]
async fn the_next_run_succeeds_after_a_panic() {
    let count = AtomicU64::new(0);
    let runs = SingleFlight::<u64, &'static str>::new("lost", move || {
        let number = count.fetch_add(1, Ordering::SeqCst);
        async move {
            assert!(number > 0, "the first run fails");
            Ok(number)
        }
    });
    assert_eq!(runs.join().await, Err("lost"));
    assert_eq!(runs.join().await, Ok(1));
}

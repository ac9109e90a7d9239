//! Instances that were opened at different times heal to the same entries in any order.

use super::*;

async fn open(fake: &Fake, of: &KeyValue) -> KeyValue {
    let client = fake.client();
    let file = SecretFile::new(client.settings().clone(), &of.wallet.save().unwrap());
    file.open(&client).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_last_values_and_deletions_win_whichever_instance_heals_first() {
    for order in [[0, 1], [1, 0]] {
        let (fake, writer, _) = replicas().await;
        writer.put("password", "first").await.unwrap();
        let backup = fake.wallets();
        let mut instances = Vec::new();
        for password in ["leaked", "current"] {
            writer.put("password", password).await.unwrap();
            if !writer.delete("ticket").await.unwrap() {
                writer.put("ticket", "unused").await.unwrap();
            }
            for number in 0..20 {
                writer.put("other", [number]).await.unwrap();
            }
            instances.push(open(&fake, &writer).await);
            tokio::time::sleep(Duration::from_secs(2)).await;
        }

        fake.replace(backup);
        for instance in order {
            instances[instance].wallet.heal("", true).await.unwrap();
        }

        let entries = replica(fake.client(), &instances[order[1]]).await.list("", None, 10).await;
        let entries = entries.unwrap().entries;
        let found = Vec::from_iter(entries.iter().map(|it| (it.name.as_str(), &it.value[..])));
        assert_eq!(found, [("other", &[19][..]), ("password", b"current")], "{order:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_that_closes_within_a_second_pulls_once() {
    let (fake, writer, _) = replicas().await;
    for number in 0..20 {
        writer.put("other", [number]).await.unwrap();
    }
    let pulls = fake.calls("Wallets/Pull");

    drop(open(&fake, &writer).await);
    tokio::time::sleep(Duration::from_secs(5)).await;

    assert_eq!(fake.calls("Wallets/Pull"), pulls + 1);
}

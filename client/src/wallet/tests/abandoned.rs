//! A later call never completes a change that the owner has given up.

use super::{body, create, push, recover};
use crate::fake::Fault;
use crate::{Authority, ClientError, Keep};

#[tokio::test(start_paused = true)]
async fn a_push_does_not_complete_an_erasure() {
    let (fake, mut phone, code) = create().await;
    fake.fail_always(&Fault::LoseRequest);
    assert_error!(phone.ownership().erase(&code).await, ClientError::Unavailable(_));
    fake.set_faults([]);

    push(&mut phone, "licence", "one").await;

    assert_eq!(body(&recover(&fake, &code).await.unwrap().0, "licence"), "one");
}

#[tokio::test(start_paused = true)]
async fn a_push_does_not_replace_the_recovery_code() {
    let (fake, mut phone, code) = create().await;
    fake.fail_always(&Fault::LoseRequest);
    let renewed = phone.recovery().renew_code(Authority::Code(&code), &Keep::All, |_| {}).await;
    assert_error!(renewed, ClientError::Unavailable(_));
    fake.set_faults([]);

    push(&mut phone, "licence", "one").await;

    assert_eq!(body(&recover(&fake, &code).await.unwrap().0, "licence"), "one");
}

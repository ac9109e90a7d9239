use crypto::dpop;

use super::export::ExportedSession;
use crate::clock;
use crate::wallet::tests::{create, push};

#[tokio::test(start_paused = true)]
async fn a_device_reads_with_any_clock_offset() {
    let (fake, mut phone, _) = create().await;
    for (name, offset_s) in [("a", -20), ("b", 20), ("c", -3_600), ("d", 3_600), ("e", 0)] {
        // The clock changes during the session.
        fake.set_clock_offset(offset_s);
        push(&mut phone, name, "one").await;
        phone.pull().await.unwrap_or_else(|error| panic!("{offset_s} s: {error}"));

        let file = phone.session().await.unwrap().to_file();
        let session = ExportedSession::from_file(file.expose()).unwrap();
        let proof = session.proof("GET", "https://node/").unwrap();
        let subject = dpop::Request { method: "GET", uri: "https://node/", token: &session.token };
        let node_s = clock::now_s().saturating_add_signed(offset_s);
        dpop::check(&proof, &subject, node_s).unwrap();
    }
}

#[test]
fn a_session_file_of_an_earlier_version_opens() {
    let key = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE";
    let wallet = "07".repeat(32);
    let text = format!(r#"{{"wallet":"{wallet}","token":"t","expires_s":1,"key":"{key}"}}"#);
    ExportedSession::from_file(text.as_bytes()).unwrap().proof("GET", "https://node/").unwrap();
}

#[test]
fn the_names_of_data_centres_are_bounded_and_printable() {
    let names = ["fra-1.a_b", "\x1b[2J", &"x".repeat(999)].map(str::to_owned);

    assert_eq!(super::printable(&names), ["fra-1.a_b", "\\u{1b}[2J", &"x".repeat(100)]);
    assert_eq!(super::printable(&vec![String::new(); 999]).len(), 100);
}

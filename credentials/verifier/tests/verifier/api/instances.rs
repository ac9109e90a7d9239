//! Two instances with one settings file, behind a balancer that alternates between them.

use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::*;

struct Pair {
    business: Business,
    instances: Vec<Running>,
    balanced: Api,
    _balancer: JoinSet<()>,
}

impl Pair {
    /// `names` says which instance each of the two ports believes to be; the settings say `a`, then `b`.
    async fn start(names: [&str; 2]) -> Self {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (front, ports) = (bind().await, [bind().await, bind().await]);
        let [a, b] = ports.each_ref().map(|port| port.local_addr().unwrap());
        let url = format!("http://{}", front.local_addr().unwrap());
        let shared = format!(
            "{IDENTITY}public_url = '{url}/'\npeers.urls = {{ a = 'http://{a}', b = 'http://{b}' }}"
        );
        let (business, mut instances) = (Business::new(), Vec::new());
        for (name, port) in names.into_iter().zip(ports) {
            let settings =
                Settings { instance: name.into(), ..business.settings(&shared).unwrap() };
            instances.push(Verifier::new(settings).unwrap().start_on(port).await.unwrap());
        }
        let mut balancer = JoinSet::new();
        balancer.spawn(async move {
            for next in [a, b].into_iter().cycle() {
                let (mut client, _) = front.accept().await.unwrap();
                let mut server = TcpStream::connect(next).await.unwrap();
                tokio::spawn(async move {
                    tokio::io::copy_bidirectional(&mut client, &mut server).await
                });
            }
        });
        Self { balanced: business.api(&url), business, instances, _balancer: balancer }
    }

    fn direct(&self, index: usize) -> Api {
        self.business.api(self.instances[index].url())
    }
}

#[tokio::test]
async fn every_step_works_on_either_instance() {
    let pair = Pair::start(["a", "b"]).await;
    let (api, wallet) = (&pair.balanced, pair.business.wallet());
    let skip = async || assert_eq!(send(api.call(Method::GET, "/readyz")).await.0, 200);

    // The steps alternate by themselves. A request in between keeps the next step on the same instance.
    for skips in [[false; 3], [true, false, false], [false, true, true]] {
        let created = api.ask().await;
        if skips[0] {
            skip().await;
        }
        let request = api.open(&created).await;
        if skips[1] {
            skip().await;
        }
        assert_eq!(api.respond(&request, &wallet.answer(&request)).await, (200, json!({})));
        if skips[2] {
            skip().await;
        }
        let (_, result) = api.result(&created, "").await;

        assert_eq!(result["credentials"][0]["claims"], json!({"given_name": "Erika"}));
        for _ in 0..2 {
            assert_eq!(gist(api.result(&created, "").await), "404 not_found");
        }
    }
    for instance in &pair.instances {
        assert!(instance.metrics().prometheus().unwrap().contains(r#"{outcome="answered"}"#));
    }
}

#[tokio::test]
async fn a_forwarded_call_keeps_its_caller_its_limits_and_its_hanging_up() {
    let pair = Pair::start(["a", "b"]).await;
    let (created, other) = (pair.direct(0).ask().await, pair.direct(1));
    let mut request = other.open(&created).await;
    let answer = pair.business.wallet().answer(&request);
    request.response_uri = request.response_uri.replace(&pair.balanced.url, &other.url);

    other.hang_up(&created).await;
    let large = send(other.http.post(&request.response_uri).body(vec![b'a'; 1 << 21])).await;
    other.respond(&request, &answer).await;

    assert_eq!(gist(large), "413 too_large");
    assert_eq!(gist(other.respond(&request, &answer).await), "409 already_answered");
    let bank = Api { token: BANK, ..other.clone() };
    assert_eq!(gist(bank.result(&created, "").await), "404 not_found");
    assert_eq!(gist(other.result(&created, "").await), "200 ok");
}

#[tokio::test]
async fn a_request_is_forwarded_once_and_only_to_a_configured_peer() {
    // With the names swapped, each instance takes its own port for that of its peer.
    let pair = Pair::start(["b", "a"]).await;
    let bystander = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = bystander.local_addr().unwrap();

    for id in ["a.x".to_owned(), "c.x".into(), format!("{address}.x"), "a.%2e%2e%2flivez".into()] {
        assert_eq!(gist(pair.direct(0).result(&json!({"id": id}), "").await), "404 not_found");
    }

    assert!(has_metric(&pair.instances[0], r#"forwards_total{outcome="answered"} 1"#));
    assert!(bystander.into_std().unwrap().accept().is_err());
}

#[tokio::test]
async fn the_loss_of_an_instance_affects_only_its_sessions() {
    let mut pair = Pair::start(["a", "b"]).await;
    let (api, lost) = (pair.direct(0), pair.direct(1).ask().await);

    pair.instances.pop().unwrap().stop().await;

    assert_eq!(gist(api.result(&lost, "").await), "502 peer_unreachable");
    assert_eq!(gist(api.result(&api.ask().await, "").await), "202 pending");
    assert!(has_metric(&pair.instances[0], r#"forwards_total{outcome="failed"} 1"#));
}

#[tokio::test]
async fn a_forwarding_instance_waits_without_taking_the_result() {
    let pair = Pair::start(["a", "b"]).await;
    let (owner, created) = (pair.direct(0), pair.direct(0).ask().await);
    pair.balanced.present(&pair.business.wallet(), &created).await;

    let wait = owner.call(Method::GET, &result_path(&created)).header("holdfast-only-wait", 1);
    assert_eq!(wait.send().await.unwrap().status(), 204);
    let fetch = pair.direct(1).call(Method::GET, &format!("{}?wait=60", result_path(&created)));

    assert_eq!(gist(send(fetch).await), "200 ok");
    assert!(has_metric(&pair.instances[1], r#"forwards_total{outcome="answered"} 3"#));
}

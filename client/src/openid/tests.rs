//! The agent with the default HTTP client, against servers on loopback.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response, StatusCode};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::{Agent, Http, TIMEOUT, get};
use crate::Class;
use crate::deadline::PROGRESS_BYTES;
use crate::retry::Blocked;

#[tokio::test]
async fn an_answer_may_take_any_time_unless_it_stops_or_only_trickles() {
    const PIECES: usize = 25;
    let silence = Duration::from_secs(1);
    let fetch = async |piece_bytes: usize, pieces_sent: usize| {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            stream.read_u8().await?;
            let head =
                format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", PIECES * piece_bytes);
            stream.write_all(head.as_bytes()).await?;
            for _ in 0..pieces_sent {
                tokio::time::sleep(silence / 10).await;
                stream.write_all(&vec![0; piece_bytes]).await?;
            }
            stream.read_to_end(&mut Vec::new()).await
        });
        let agent = Agent::new(None, None).unwrap();
        agent.fetch(get(&url, "*/*").unwrap(), 1 << 20, silence).await.is_ok()
    };

    let arrived =
        tokio::join!(fetch(PROGRESS_BYTES, PIECES), fetch(PROGRESS_BYTES, 3), fetch(1, PIECES));

    assert_eq!(arrived, (true, false, false));
}

struct RefusingProxy(StatusCode);

impl Http for RefusingProxy {
    fn send(
        &self,
        _: Request<Bytes>,
        _: usize,
    ) -> BoxFuture<'static, Result<Response<Bytes>, String>> {
        Box::pin(std::future::ready(Err(Blocked::by(self.0).unwrap().to_string())))
    }
}

#[tokio::test]
async fn the_refusal_of_a_proxy_is_final() {
    for status in [StatusCode::FORBIDDEN, StatusCode::PROXY_AUTHENTICATION_REQUIRED] {
        let agent = Agent::new(Some(Arc::new(RefusingProxy(status))), None).unwrap();

        let answer = agent.fetch(get("https://issuer.example", "*/*").unwrap(), 1, TIMEOUT).await;

        assert_eq!(answer.unwrap_err().class(), Class::Usage);
    }
}

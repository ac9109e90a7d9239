use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::fixtures::{Chain, device, recovery, revoke};
use crate::ids::MemberId;
use crate::limits::PUSH_LINKS_MAX;

/// A chain with a stolen device and a recovery code, as a server keeps it.
struct Server {
    chain: Chain,
    bytes: usize,
    limit: u32,
}

fn stolen() -> MemberId {
    device(1).id()
}

fn code() -> MemberId {
    recovery(2).id()
}

impl Server {
    fn new(limit: u32) -> Self {
        let chain = Chain::new(&[device(1), recovery(2)]);
        Self { bytes: chain.links.iter().map(size).sum(), chain, limit }
    }

    /// Appends a link, or returns the unit of the limit that it exceeds.
    fn push(&mut self, signer: MemberId, payload: LinkPayload) -> Result<(), String> {
        let mut next = Chain { links: Vec::new(), membership: self.chain.membership.clone() };
        next.admit(signer, payload).unwrap();
        let used = Used::new(self.bytes, &self.chain.membership);
        if let Err(Rejection::QuotaFull { what, .. }) =
            check(&next.links, &next.membership, used, self.limit)
        {
            return Err(what);
        }
        self.bytes += size(&next.links[0]);
        self.chain = next;
        Ok(())
    }

    fn add(&mut self, signer: MemberId) -> Result<MemberId, String> {
        let new = device(100 + u64::from(self.chain.membership.links()));
        self.push(signer, self.chain.add(new)).map(|()| new.id())
    }

    fn rotate(&mut self, signer: MemberId) -> Result<(), String> {
        self.push(signer, self.chain.rotate())
    }

    fn assert_remedies_pass(mut self) {
        let phone = self.add(code()).unwrap();
        self.rotate(code()).unwrap();
        self.push(phone, revoke(stolen())).unwrap();
        self.rotate(phone).unwrap();
        self.push(code(), LinkPayload::Erase).unwrap();
    }
}

fn first_refusal<T>(step: impl FnMut() -> Result<T, String>) -> String {
    std::iter::repeat_with(step).find_map(Result::err).unwrap()
}

#[test]
fn a_device_leaves_places_and_bytes_for_the_owner() {
    let mut server = Server::new(WALLET_LINKS);

    assert_eq!(first_refusal(|| server.add(stolen())), "members");
    assert_eq!(first_refusal(|| server.rotate(stolen())), "bytes of links");

    assert_eq!(server.chain.membership.grantees().count(), DEVICE_GRANTEES_MAX);
    assert!(server.bytes <= DEVICE_BYTES_MAX);
    server.assert_remedies_pass();
}

#[test]
fn the_longest_chain_of_a_device_fits_one_push() {
    let mut server = Server::new(WALLET_LINKS);

    first_refusal(|| server.add(stolen()).and_then(|new| server.push(stolen(), revoke(new))));

    assert!(server.chain.membership.links() as usize + 2 * GRANTEES_MAX <= PUSH_LINKS_MAX);
}

#[test]
fn the_reserve_of_a_code_ends_and_leaves_the_erasure() {
    let mut server = Server::new(256);

    assert_eq!(first_refusal(|| server.rotate(code())), "links");

    assert_eq!(server.chain.membership.links(), CODE_LINKS_MAX);
    assert_eq!(server.push(code(), revoke(stolen())), Ok(()));
    assert_eq!(server.push(code(), LinkPayload::Erase), Ok(()));
}

proptest! {
    #[test]
    fn no_links_of_a_device_block_the_remedies(limit in 2..20_u32, steps in vec(0..3_u8, 0..100)) {
        let (mut server, mut added) = (Server::new(limit), Vec::new());
        for step in steps {
            if step == 0 {
                added.extend(server.add(stolen()));
            } else if step == 1 {
                let _ = server.rotate(stolen());
            } else if let Some(member) = added.pop() {
                server.push(stolen(), revoke(member)).unwrap();
            }
        }
        prop_assert!(server.chain.membership.links() <= 3 * limit);
        server.assert_remedies_pass();
    }
}

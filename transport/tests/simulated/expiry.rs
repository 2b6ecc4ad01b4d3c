//! Renewal after certificates have expired under an open link.

use std::time::UNIX_EPOCH;

use synod_transport::{Authority, Identity, Revoked, Validity};

use super::*;

fn years(count: u32) -> Validity {
    Validity { not_before: UNIX_EPOCH + NOW - YEAR, not_after: UNIX_EPOCH + NOW + YEAR * count }
}

fn authority(count: u32) -> Authority {
    Authority::create("shop", years(count)).unwrap()
}

fn identity(authority: &Authority, node: &str, count: u32) -> Identity {
    Identity::from_credential(&authority.issue(&name(node), Role::Member, years(count)).unwrap()).unwrap()
}

/// Links `a` and `b`, whose certificates last for these years. Then two years pass.
async fn linked_two_years_ago(authority: &Authority, lasting: [u32; 2]) -> [Node; 2] {
    let network = Network::new(1, FaultyNetwork::new(1));
    let is_later = Arc::new(AtomicBool::new(false));
    let [a, b] = [("a", 0), ("b", 1)].map(|(own, index)| {
        let is_later = is_later.clone();
        let wall = Arc::new(move || NOW + YEAR * 2 * u32::from(is_later.load(Ordering::Relaxed)));
        let node = start_as(&network, Process { wall, ..process(own, index as u64) });
        node.transport.renew(&identity(authority, own, lasting[index])).unwrap();
        node
    });
    a.transport.connect(address(&b, "b"));
    a.recorder.link(0).await;
    b.recorder.link(0).await;
    is_later.store(true, Ordering::Relaxed);
    [a, b]
}

async fn renew(node: &Node, identity: &Identity) {
    node.transport.try_identity(identity).await.unwrap();
    node.transport.renew(identity).unwrap();
}

#[test]
fn expired_certificates_are_renewed_one_by_one_and_the_link_stays() {
    for lasting in [[1, 1], [5, 1], [1, 5]] {
        run(async {
            let authority = authority(9);
            let [a, b] = linked_two_years_ago(&authority, lasting).await;
            for (node, own) in [(&a, "a"), (&b, "b")] {
                renew(node, &identity(&authority, own, 5)).await;
                assert_eq!((node.metrics)().links_distrusted, 0, "{own} of {lasting:?}");
            }
        });
    }
}

#[test]
fn an_expired_or_lost_authority_is_replaced_in_one_step() {
    for (of_authority, lasting) in [(1, [5, 5]), (1, [1, 1]), (9, [1, 1])] {
        run(async {
            let [a, b] = linked_two_years_ago(&authority(of_authority), lasting).await;
            let new = authority(9);
            renew(&a, &identity(&new, "a", 5)).await;
            renew(&b, &identity(&new, "b", 5)).await;
        });
    }
}

#[test]
fn files_of_another_authority_are_refused_while_one_end_is_valid() {
    for lasting in [[5, 1], [1, 5]] {
        run(async {
            let [a, _b] = linked_two_years_ago(&authority(9), lasting).await;
            assert!(a.transport.try_identity(&identity(&authority(9), "a", 5)).await.is_err(), "{lasting:?}");
        });
    }
}

/// The revoked certificate may be a later one of that peer.
#[test]
fn a_revocation_ends_a_link_that_began_with_an_expired_certificate() {
    run(async {
        let authority = authority(9);
        let [a, _b] = linked_two_years_ago(&authority, [5, 1]).await;
        let revoked = Revoked::parse(&"ab".repeat(32), "the list").unwrap();
        a.transport.renew(&identity(&authority, "a", 5).revoking(revoked)).unwrap();
        assert_eq!((a.metrics)().links_distrusted, 1);
    });
}

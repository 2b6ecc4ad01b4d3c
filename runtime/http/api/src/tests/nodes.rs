//! The members of a cluster over HTTP.

use actix_web::http::StatusCode;
use actix_web::test::TestRequest;
use serde_json::json;
use synod::services::members::{ClusterMember, ClusterStatus, MemberState, View};
use synod::transport::PeerName;

use super::http::Node;

#[actix_web::test]
async fn nodes_are_listed_with_what_may_fail_and_struck_off_by_the_own_machine_only() {
    let node = Node::new();
    let name = |text: &str| PeerName::new(text).unwrap();
    let member = |state| ClusterMember {
        incarnation: 5,
        state,
        since_ms: 9,
        endpoint: "10.0.0.1:7400".into(),
        version: "1".into(),
        zone: "east".into(),
        roles: Vec::new(),
        http: String::new(),
        falls: 0,
    };
    let cluster = |states: [(&str, MemberState); 3]| ClusterStatus {
        view: View { number: 7, members: states.map(|(text, state)| (name(text), member(state))).into() },
        leader: Some(name("a")),
        voters: ["a", "b", "c"].map(name).into(),
        unreachable: [(name("b"), [name("c")].into())].into(),
        ..ClusterStatus::default()
    };
    let (up, down) = (MemberState::Up, MemberState::Down);
    node.memory.set_cluster(cluster([("a", up), ("b", down), ("c", down)]));
    let lost = "The cluster has lost its majority: start the missing voters, b and c are down.";
    assert_eq!(node.get("/nodes").await.json()["summary"], lost);
    node.memory.set_cluster(cluster([("a", up), ("b", up), ("c", down)]));
    let listed = node.get("/nodes").await.json();
    assert_eq!((&listed["view"], &listed["spare"]), (&json!(7), &json!(0)));
    assert_eq!(listed["summary"], "No voter may fail: there are 3, c is down.");
    let first = json!({ "name": "a", "state": "up", "since_ms": 9, "duty": "leader", "endpoint": "10.0.0.1:7400", "http": "",
        "zone": "east", "roles": [], "version": "1", "incarnation": 5, "falls": 0, "unreachable": [] });
    assert_eq!(listed["nodes"][0], first);
    assert_eq!(listed["nodes"][1]["unreachable"], json!(["c"]));

    let remove = |name: &str| TestRequest::delete().uri(&format!("/nodes/{name}"));
    let near = |request: TestRequest| request.peer_addr("127.0.0.1:9".parse().unwrap());
    assert_eq!(node.ask(remove("c")).await.status, StatusCode::FORBIDDEN);
    assert_eq!(node.ask(near(remove("z"))).await.status, StatusCode::NOT_FOUND);
    assert_eq!(node.ask(near(remove("c"))).await.json()["state"], "removed");
    let drain = near(TestRequest::put().uri("/nodes/z/drain"));
    assert_eq!(node.ask(drain).await.status, StatusCode::NOT_FOUND);
}

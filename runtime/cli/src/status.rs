//! `synod status`

use std::collections::BTreeMap;
use std::thread;

use clap::Args;
use serde::Serialize;
use synod::node::{Problem, ProblemKind};
use synod::services::verdict::Finding;
use synod_http::internal::{Role, Status, StatusReport, Uncounted};
use ureq::Agent;

use crate::client::{Connection, Endpoint, GroupOption, Path, Request, attempt};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::table::{Align, Table, printable};
use crate::verdict::{ask_findings, conclude};

/// Shows role, term and log position of each node, and the problems of the cluster.
///
/// Asks the nodes in --addr, and other members whose HTTP address these nodes know.
///
/// Exits with 1 if a problem needs an operator, or if an address gives no status. A line that begins with "note:" needs none.
#[derive(Args, Debug)]
pub(crate) struct StatusCommand {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    map: GroupOption,
}

/// What one address answered.
#[derive(Clone, Debug, Serialize)]
struct Answered {
    address: Endpoint,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<StatusReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// The problems of the whole cluster, in the first answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    findings: Option<Vec<Finding>>,
    /// Whether the verdict has this node's facts. A node that is starting, or has no cluster, has only its own status.
    #[serde(skip)]
    is_judged: bool,
}

impl Answered {
    fn new(address: Endpoint, answer: Result<StatusReport, String>) -> Self {
        let error = answer.as_ref().err().cloned();
        Self { address, status: answer.ok(), error, findings: None, is_judged: false }
    }

    /// How the node's map stands, if the node answered.
    fn map(&self) -> Option<&Status> {
        self.status.as_ref().map(|report| &report.status)
    }
}

impl StatusCommand {
    /// Does it.
    ///
    /// # Errors
    /// When an address gives no status, or a problem needs an operator.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let options = self.connection.options(&self.map);
        let mut answers = ask_everybody(&self.connection.clone().of(&self.map))?;
        let is_reached = answers.iter().any(|answer| answer.status.is_some());
        let verdict = if is_reached { ask_findings(&self.connection) } else { Ok(Some(Vec::new())) };
        let mut voteless = uncounted(&answers);
        if let Ok(Some(findings)) = &verdict
            && is_reached
        {
            attach(findings, &mut answers);
            for command in findings.iter().filter_map(|it| it.command.as_deref()) {
                drop_covered_mends(&mut voteless, command);
            }
        }
        match form {
            Form::People => print(
                text(&answers)
                    + &mends(&voteless, &options)
                    + &repair_notes(&answers)
                    + &schema_notes(&answers)
                    + &job_notes(&answers)
                    + &upgrade_note(&answers).unwrap_or_default(),
            )?,
            Form::Programs => print_json(&answers)?,
        }
        let judged = match verdict? {
            Some(findings) => conclude(&findings, form),
            None if form == Form::People => {
                print("note: the node has no cluster, so it does not check all copies\n")
            }
            None => Ok(()),
        };
        complaint(&answers).map_or(judged, |complaint| Err(Failure::new(complaint)))
    }
}

fn attach(findings: &[Finding], answers: &mut [Answered]) {
    let lacks_facts =
        |node| findings.iter().any(|it| it.kind == ProblemKind::NoFacts && it.nodes.contains(&node));
    for (place, answer) in answers.iter_mut().enumerate() {
        answer.is_judged = answer.map().is_some_and(|status| !lacks_facts(status.node.clone()));
        answer.findings = (place == 0).then(|| findings.to_vec());
    }
}

/// The statuses that the verdict does not cover.
fn unjudged(answers: &[Answered]) -> impl Iterator<Item = &StatusReport> {
    answers.iter().filter(|answer| !answer.is_judged).flat_map(|answer| &answer.status)
}

/// Asks the nodes addressed, and those of which they know where their HTTP is.
///
/// # Errors
/// When the certificates cannot be read.
fn ask_everybody(connection: &Connection) -> Result<Vec<Answered>, Failure> {
    let agent = connection.agent()?;
    let mut answers = ask_all(&agent, &connection.addr.0);
    let others = unasked(&answers);
    answers.extend(ask_all(&connection.agent_for(&others)?, &others));
    Ok(answers)
}

/// The members whose word does not count, as all nodes together know them.
///
/// # Errors
/// When the certificates cannot be read.
pub(crate) fn ask_uncounted(connection: &Connection) -> Result<Vec<Uncounted>, Failure> {
    Ok(uncounted(&ask_everybody(connection)?))
}

/// Who counts for nothing by the word of the newest leader, or by its own.
fn uncounted(answers: &[Answered]) -> Vec<Uncounted> {
    let told = answers.iter().flat_map(Answered::map).flat_map(|status| &status.uncounted);
    let led = leader(answers).into_iter().flat_map(|leader| &leader.uncounted);
    let each: BTreeMap<&str, &Uncounted> = told.chain(led).map(|it| (it.member.as_str(), it)).collect();
    each.into_values().cloned().collect()
}

/// A lost disk gets one command: the verdict's `nodes replace` covers all maps.
fn drop_covered_mends(uncounted: &mut [Uncounted], command: &str) {
    for Uncounted { member, mend, .. } in uncounted {
        if command == format!("synod nodes replace {member} {member}") {
            *mend = mend.take().filter(|it| !it.starts_with("synod member replace "));
        }
    }
}

/// A line for each member that counts for nothing, with the command that mends it and the `options` with which that reaches the nodes.
pub(crate) fn mends(uncounted: &[Uncounted], options: &str) -> String {
    let line = |Uncounted { member, reason, mend }: &Uncounted| {
        let mend = mend.as_ref().map(|mend| format!("; run: {}{options}", printable(mend)));
        format!("{} {}{}\n", printable(member), printable(reason), mend.unwrap_or_default())
    };
    uncounted.iter().map(line).collect()
}

fn ask_all(agent: &Agent, endpoints: &[Endpoint]) -> Vec<Answered> {
    thread::scope(|scope| {
        let asked: Vec<_> = endpoints.iter().map(|endpoint| scope.spawn(|| ask(agent, endpoint))).collect();
        asked.into_iter().map(|thread| thread.join().expect("asking does not panic")).collect()
    })
}

fn ask(agent: &Agent, endpoint: &Endpoint) -> Answered {
    let status = attempt(agent, endpoint, &Request::read(Path::new("/status")), &[])
        .map_err(|none| none.reason)
        .and_then(|answer| match answer.status {
            200 => serde_json::from_slice::<StatusReport>(&answer.body).map_err(|error| error.to_string()),
            status => Err(format!("status {status}: {}", answer.error())),
        });
    Answered::new(endpoint.clone(), status)
}

/// Where members listen that nobody asked yet; they are reached as the node is that told of them.
fn unasked(answers: &[Answered]) -> Vec<Endpoint> {
    let known = |peer: &str| answers.iter().flat_map(Answered::map).any(|status| status.node == peer);
    let told = answers.iter().filter_map(|answer| Some((&answer.address, answer.map()?)));
    let others: BTreeMap<&str, Endpoint> = told
        .flat_map(|(teller, status)| status.links.iter().map(move |link| (teller, status, link)))
        .filter(|(_, _, link)| !known(&link.peer))
        .filter_map(|(teller, status, link)| {
            let endpoint = teller.beside(link.http.as_deref()?).ok()?;
            Some((link.peer.as_str(), endpoint.of_member(&link.peer, &status.cluster)))
        })
        .collect();
    let asked = |other: &Endpoint| answers.iter().any(|answer| answer.address.is_at(other));
    others.into_values().filter(|other| !asked(other)).collect()
}

fn text(answers: &[Answered]) -> String {
    let mut table = Table::new(&[
        ("node", Align::Left),
        ("address", Align::Left),
        ("pid", Align::Right),
        ("role", Align::Left),
        ("leader", Align::Left),
        ("term", Align::Right),
        ("commit", Align::Right),
        ("applied", Align::Right),
        ("links", Align::Right),
        ("up", Align::Right),
    ]);
    let mut silences = String::new();
    for Answered { address, status, error, .. } in answers {
        let Some(StatusReport { status, .. }) = status else {
            let mut row = vec!["?".to_owned(), address.to_string(), "-".to_owned(), "silent".to_owned()];
            row.resize(10, "-".to_owned());
            table.row(row);
            let error = error.as_deref().unwrap_or("no answer");
            silences.push_str(&format!("{address}: {}\n", printable(error)));
            continue;
        };
        table.row(vec![
            status.node.clone(),
            address.to_string(),
            status.pid.to_string(),
            part(status, answers).to_string(),
            status.leader.clone().unwrap_or_else(|| "?".to_owned()),
            status.term.to_string(),
            status.commit_index.to_string(),
            status.applied_index.to_string(),
            format!("{}/{}", status.connected(), status.links.len()),
            format!("{}s", status.uptime_ms / 1000),
        ]);
    }
    let unasked = without_address(answers);
    for (peer, link) in &unasked {
        let mut row = vec![(*peer).to_owned(), "-".to_owned(), "-".to_owned(), (*link).to_owned()];
        row.resize(10, "-".to_owned());
        table.row(row);
    }
    if !unasked.is_empty() {
        silences.push_str(
            "note: members without an address serve no HTTP to other machines. The problems cover them too\n",
        );
    }
    let backup = backup_line(answers).unwrap_or_default();
    table.render() + &registry_line(answers).unwrap_or_default() + &backup + &silences + &troubles(answers)
}

/// The members that could not be asked, each with the state of the first node's link to it.
fn without_address(answers: &[Answered]) -> Vec<(&str, &'static str)> {
    // A silent address of an unknown node may be that of any member.
    let has_row = |peer: &str| {
        answers.iter().any(|answer| match answer.map() {
            Some(status) => status.node == peer,
            None => listener(&answer.address, answers).is_none_or(|node| node == peer),
        })
    };
    let links = answers.iter().flat_map(Answered::map).take(1).flat_map(|status| &status.links);
    let others = links.filter(|link| !has_row(&link.peer));
    others.map(|link| (link.peer.as_str(), if link.connected { "linked" } else { "no link" })).collect()
}

/// The size of the registry at the most current node that has read it.
fn registry_line(answers: &[Answered]) -> Option<String> {
    let reports = answers.iter().flat_map(|answer| &answer.status);
    let registries = reports.filter_map(|it| Some((it.status.applied_index, it.services.get("registry")?)));
    let (_, registry) = registries.filter(|(_, it)| it["synced"] == true).max_by_key(|(index, _)| *index)?;
    let count = |name: &str| registry[name].as_u64().unwrap_or_default();
    let [passing, warning, critical] = ["passing", "warning", "critical"].map(count);
    let counted = |count: u64, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    Some(match count("services") {
        0 => "registry: no services\n".to_owned(),
        services => format!(
            "registry: {}, {} ({passing} passing, {warning} warning, {critical} critical)\n",
            counted(services, "service"),
            counted(passing.saturating_add(warning).saturating_add(critical), "instance"),
        ),
    })
}

/// The age of the oldest write that the continuous backup of some node lacks, and the parts that its points lack.
fn backup_line(answers: &[Answered]) -> Option<String> {
    let reports = answers.iter().flat_map(|answer| &answer.status);
    let reports: Vec<_> = reports.filter_map(|it| it.services.get("continuous_backup")).collect();
    let mut line = match reports.iter().filter_map(|it| it["unsaved_age_ms"].as_u64()).max()? {
        0 if reports.iter().any(|it| it["is_writer"] == true) => "all writes are saved".to_owned(),
        0 => "no node that answers writes its segments".to_owned(),
        age_ms => format!("the oldest unsaved write is {} s old", age_ms / 1000),
    };
    let parts = reports.iter().filter_map(|it| it["uncovered"].as_array()).flatten();
    let mut parts: Vec<&str> = parts.filter_map(|it| it.as_str()).collect();
    parts.sort_unstable();
    parts.dedup();
    if !parts.is_empty() {
        line += &format!(", except that only full backups save {}", printable(&parts.join(", ")));
    }
    if reports.iter().any(|it| it["is_base_incomplete"] == true) {
        line += "; its full backup is incomplete, so a restore needs --accept-loss";
    }
    Some(format!("continuous backup: {line}\n"))
}

fn repair_notes(answers: &[Answered]) -> String {
    let reports = answers.iter().flat_map(|answer| &answer.status);
    let notes = crate::repair::notes(&reports.filter_map(|it| it.services.get("repair")).collect::<Vec<_>>());
    notes.iter().map(|note| format!("note: {}\n", printable(note))).collect()
}

fn job_notes(answers: &[Answered]) -> String {
    let reports = answers.iter().flat_map(|answer| &answer.status);
    let notes = crate::jobs::notes_of_nodes(reports.map(|it| &it.services).collect()).into_iter();
    notes.map(|note| format!("note: {}\n", printable(&note))).collect()
}

/// A line for each schema that a host runs, if its kind has had others.
fn schema_notes(answers: &[Answered]) -> String {
    let (reports, mut notes) = (answers.iter().flat_map(|answer| &answer.status), String::new());
    for (kind, status) in reports.filter_map(|it| it.services.get("schemas")?.as_object()).flatten() {
        let risks = status["roll_back_risks"].as_array().into_iter().flatten().filter_map(|it| it.as_str());
        let way_back = match Vec::from_iter(risks).join(", ").as_str() {
            _ if status["schema"] == 1 => String::new(),
            "" => ". The one before reads all its data".to_owned(),
            risks => format!(". A roll-back may refuse or lose data such as {risks}"),
        };
        let text = format!("the kind {kind} runs with its schema number {}{way_back}", status["schema"]);
        let note = format!("note: {}\n", printable(&text));
        if !notes.contains(&note) {
            notes.push_str(&note);
        }
    }
    notes
}

/// Names the fixes that wait for the end of an upgrade.
fn upgrade_note(answers: &[Answered]) -> Option<String> {
    let reports = answers.iter().flat_map(|answer| &answer.status);
    let fixes = reports.map(|report| &report.awaiting_upgrade).find(|fixes| !fixes.is_empty())?;
    Some(format!("note: these fixes wait for `synod upgrade finish`: {}\n", printable(&fixes.join("; "))))
}

/// What operators have to see to, a line each.
fn troubles(answers: &[Answered]) -> String {
    let mut troubles = String::new();
    for report in unjudged(answers).filter(|report| report.status.disk_full) {
        troubles.push_str(&format!("{}: the disk is full\n", printable(&report.status.node)));
    }
    for status in answers.iter().flat_map(Answered::map) {
        for aside in &status.set_aside {
            let (node, aside) = (&status.node, printable(aside));
            let advice =
                "once no problem but a failed purge is listed, delete it and any snapshots/*.damaged-N";
            troubles.push_str(&format!("{node}: a damaged log is kept in {aside}: {advice}\n"));
        }
    }
    let problems = problems(answers)
        .map(|(node, problem)| format!("{}: {}\n", printable(node), printable(&problem.text)));
    troubles + &problems.collect::<String>()
}

/// The problems that the nodes report, each with its node.
fn problems(answers: &[Answered]) -> impl Iterator<Item = (&str, &Problem)> {
    unjudged(answers)
        .flat_map(|report| report.problems.iter().map(|problem| (report.status.node.as_str(), problem)))
}

/// Names two nodes that belong to different clusters, if there are any.
fn two_clusters(answers: &[Answered]) -> Option<String> {
    let reports = answers.iter().flat_map(|answer| &answer.status);
    let mut known = reports.filter_map(|report| Some((&report.status.node, report.identity.as_ref()?)));
    let (one, first) = known.next()?;
    let (other, second) = known.find(|(_, identity)| *identity != first)?;
    Some(
        printable(&format!("{one} belongs to cluster {first}, but {other} belongs to cluster {second}"))
            .to_string(),
    )
}

/// The part a node plays: one that was removed may not have been told, but the leader knows.
fn part(status: &Status, answers: &[Answered]) -> Role {
    if is_outside(&status.node, answers) { Role::Outsider } else { status.role }
}

/// Whether the newest leader does not count a node among the members.
fn is_outside(node: &str, answers: &[Answered]) -> bool {
    leader(answers)
        .is_some_and(|leader| leader.node != node && !leader.members.iter().any(|member| member == node))
}

/// The newest leader.
fn leader(answers: &[Answered]) -> Option<&Status> {
    let leaders = answers.iter().flat_map(Answered::map).filter(|status| status.role == Role::Leader);
    leaders.max_by_key(|leader| leader.term)
}

/// Who is known to listen at an address.
fn listener<'a>(address: &Endpoint, answers: &'a [Answered]) -> Option<&'a str> {
    let links = answers.iter().flat_map(Answered::map).flat_map(|status| &status.links);
    let listens = |http: &str| http.parse().is_ok_and(|known: Endpoint| known.is_at(address));
    links.filter(|link| link.http.as_deref().is_some_and(listens)).map(|link| link.peer.as_str()).next()
}

/// What the verdict cannot know: wrong addresses, and what nodes without facts report. Who is no member may be silent and alone.
fn complaint(answers: &[Answered]) -> Option<String> {
    two_clusters(answers).or_else(|| complaint_of_map(answers)).or_else(|| {
        let (node, problem) = problems(answers).next()?;
        Some(format!("{} has a problem with its {}", printable(node), printable(&problem.service)))
    })
}

fn complaint_of_map(answers: &[Answered]) -> Option<String> {
    let is_missed = |answer: &&Answered| {
        !listener(&answer.address, answers).is_some_and(|node| is_outside(node, answers))
    };
    let silent: Vec<String> = answers
        .iter()
        .filter(|answer| answer.status.is_none())
        .filter(is_missed)
        .map(|answer| answer.address.to_string())
        .collect();
    if !silent.is_empty() {
        return Some(format!("no status from {}", silent.join(", ")));
    }
    unjudged(answers).map(|report| &report.status).find_map(|status| {
        if status.leader.is_none() && part(status, answers) != Role::Outsider {
            return Some(format!("{} knows no leader", status.node));
        }
        let lost = status.uncounted.iter().find(|lost| lost.mend.is_some());
        let lost = lost.map(|lost| format!("{} counts for nothing until it is mended", lost.member));
        lost.or_else(|| status.disk_full.then(|| format!("the disk of {} is full", status.node)))
    })
}

#[cfg(test)]
mod tests {
    use synod_http::internal::Link;

    use super::*;

    fn answered(node: &str, leader: Option<&str>, links: &[(&str, Option<&str>)]) -> Answered {
        let link = |(peer, http): &(&str, Option<&str>)| Link {
            peer: (*peer).to_owned(),
            connected: true,
            round_trip_us: Some(40),
            queued_bytes: 0,
            http: http.map(str::to_owned),
        };
        let status = Status {
            node: node.into(),
            cluster: "shop".into(),
            pid: 41,
            role: Role::Follower,
            leader: leader.map(str::to_owned),
            term: 2,
            commit_index: 9,
            applied_index: 8,
            members: vec![node.into()],
            disk_full: false,
            set_aside: Vec::new(),
            uncounted: Vec::new(),
            uptime_ms: 61_500,
            links: links.iter().map(link).collect(),
        };
        Answered::new("127.0.0.1:8080".parse().unwrap(), Ok(status.into()))
    }

    #[test]
    fn members_are_asked_where_they_are_known_to_listen() {
        let links = [("node-2", Some("127.0.0.1:8081")), ("node-3", None)];
        let others = unasked(&[answered("node-1", Some("node-2"), &links)]);
        assert_eq!(others.iter().map(Endpoint::base).collect::<Vec<_>>(), ["127.0.0.1:8081"]);
        let all = [answered("node-1", None, &links), answered("node-2", None, &[])];
        assert!(unasked(&all).is_empty());
    }

    #[test]
    fn members_with_http_on_loopback_have_rows() {
        let text = text(&[answered("node-1", None, &[("node-2", None), ("node-3", Some("127.0.0.1:8080"))])]);
        assert_eq!(
            text.lines().filter(|it| it.starts_with("node-") && it.contains("linked")).count(),
            2,
            "{text}"
        );
    }

    #[test]
    fn members_are_reached_as_the_node_is_that_told_of_them() {
        let mut teller = answered("node-1", None, &[("node-2", Some("127.0.0.1:8081"))]);
        teller.address = "https://127.0.0.1:8080".parse().unwrap();
        let others: Vec<String> = unasked(&[teller]).iter().map(Endpoint::base).collect();
        assert_eq!(others, ["https://127.0.0.1:8081"]);
    }

    #[test]
    fn who_was_removed_is_an_outsider_also_when_nobody_told_it() {
        let (mut leader, removed) = (answered("node-1", Some("node-1"), &[]), answered("node-2", None, &[]));
        let of = |answers: &[Answered]| part(answers[1].map().unwrap(), answers);
        assert_eq!(of(&[leader.clone(), removed.clone()]), Role::Follower, "nobody leads who would know");
        let status = &mut leader.status.as_mut().unwrap().status;
        status.role = Role::Leader;
        assert_eq!(of(&[leader.clone(), removed.clone()]), Role::Outsider);
        leader.status.as_mut().unwrap().status.members.push("node-2".into());
        assert_eq!(of(&[leader, removed]), Role::Follower);
    }

    #[test]
    fn who_is_no_member_may_be_silent_and_know_no_leader() {
        let mut leader = answered("node-1", Some("node-1"), &[("node-2", Some("127.0.0.1:9"))]);
        leader.status.as_mut().unwrap().status.role = Role::Leader;
        let address = "127.0.0.1:9".parse().unwrap();
        let ended = Answered::new(address, Err("refused".into()));
        for removed in [answered("node-2", None, &[]), ended] {
            assert_eq!(complaint(&[leader.clone(), removed.clone()]), None);
            let mut leader = leader.clone();
            leader.status.as_mut().unwrap().status.members.push("node-2".into());
            assert!(complaint(&[leader, removed]).is_some());
        }
    }

    #[test]
    fn two_clusters_and_problems_of_services_need_an_operator() {
        let of = |node, identity: Option<&str>| {
            let mut answer = answered(node, Some("node-1"), &[]);
            answer.status.as_mut().unwrap().identity = identity.map(str::to_owned);
            answer
        };
        let mut answers = vec![of("node-1", Some("aa")), of("node-2", None), of("node-3", Some("aa"))];
        assert_eq!(complaint(&answers), None, "an earlier version has no identity");
        answers[1].status.as_mut().unwrap().problems.push(Problem::new("shards", "3 have no host"));
        assert_eq!(complaint(&answers).unwrap(), "node-2 has a problem with its shards");
        assert!(text(&answers).ends_with("node-2: 3 have no host\n"));
        let notes = crate::repair::notes(&[&serde_json::json!({ "short_shards": 12 })]);
        assert!(notes.concat().contains("lack a replica: 12"), "{notes:?}");
        answers.push(of("node-4", Some("bb")));
        assert_eq!(
            complaint(&answers).unwrap(),
            "node-1 belongs to cluster aa, but node-4 belongs to cluster bb"
        );
    }

    #[test]
    fn full_disks_and_damaged_logs_are_told() {
        let mut full = answered("node-1", None, &[]);
        let status = &mut full.status.as_mut().unwrap().status;
        (status.disk_full, status.set_aside) = (true, vec!["data/log.damaged".into()]);
        let text = text(std::slice::from_ref(&full));
        assert!(text.contains("node-1: the disk is full") && text.contains("data/log.damaged"), "{text}");
        assert_eq!(complaint(&[full]).unwrap(), "node-1 knows no leader");
    }

    #[test]
    fn who_lost_its_disk_is_told_with_the_command_that_mends_it() {
        let lost = |reason: &str| Uncounted {
            member: "node-3".into(),
            reason: reason.into(),
            mend: Some("synod member replace node-3".into()),
        };
        let mut leader = answered("node-1", Some("node-1"), &[]);
        let status = &mut leader.status.as_mut().unwrap().status;
        (status.role, status.uncounted) = (Role::Leader, vec![lost("has no vote")]);
        let mut other = answered("node-3", Some("node-1"), &[]);
        other.status.as_mut().unwrap().status.uncounted = vec![lost("has lost something")];
        let answers = [leader, other.clone()];
        assert_eq!(
            mends(&uncounted(&answers), " --addr 127.0.0.1:8081"),
            "node-3 has no vote; run: synod member replace node-3 --addr 127.0.0.1:8081\n"
        );
        assert_eq!(complaint(&answers).unwrap(), "node-3 counts for nothing until it is mended");
        assert_eq!(uncounted(&[other]).len(), 1, "it says so itself");
        let mut voteless = uncounted(&answers);
        drop_covered_mends(&mut voteless, "synod nodes replace node-2 node-2");
        assert!(voteless[0].mend.is_some());
        drop_covered_mends(&mut voteless, "synod nodes replace node-3 node-3");
        assert_eq!(mends(&voteless, ""), "node-3 has no vote\n");
    }

    #[test]
    fn the_table_has_a_row_for_each_and_complaints_name_who() {
        let address = "127.0.0.1:9".parse().unwrap();
        let silent = Answered::new(address, Err("refused".into()));
        let good = answered("node-1", Some("node-1"), &[("node-2", None)]);
        let text = text(&[good.clone(), silent.clone()]);
        assert!(
            text.lines().nth(1).unwrap().starts_with("node-1  127.0.0.1:8080   41  follower  node-1"),
            "{text}"
        );
        assert!(text.lines().nth(2).unwrap().contains("silent"), "{text}");
        assert_eq!(text.lines().nth(3), Some("127.0.0.1:9: refused"), "{text}");
        assert_eq!(complaint(std::slice::from_ref(&good)), None);
        assert_eq!(complaint(&[good.clone(), silent]).unwrap(), "no status from 127.0.0.1:9");
        assert_eq!(complaint(&[good, answered("node-3", None, &[])]).unwrap(), "node-3 knows no leader");
    }
}

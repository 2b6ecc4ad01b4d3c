//! The machines of a deployment, which later calls read again, and the rules for a new one. Touches no file.

use serde::{Deserialize, Serialize};
use synod::transport::PeerName;
use synod_commands::failure::Failure;

use super::host::MachineHost;
use crate::ip_network::Network;

/// The folder of the authority, beside those of the machines.
pub(super) const AUTHORITY: &str = "ca";
const NAME_RULE: &str = "a name has 1 to 63 of a-z, 0-9 and inner hyphens";

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Inventory {
    /// The name of the program, and of its cluster.
    pub(super) program: String,
    /// The first voters. They stay listed after a removal.
    pub(super) founders: Vec<String>,
    /// The load balancers, as the last call with `--trusted-proxies` named them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) trusted_proxies: Vec<Network>,
    pub(super) machines: Vec<DeployedMachine>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeployedMachine {
    pub(super) name: String,
    pub(super) host: MachineHost,
    pub(super) ports: MachinePorts,
    /// `None` for the whole program.
    pub(super) service: Option<String>,
    /// Whether the load balancer sends requests to it.
    pub(super) is_public: bool,
    /// The first hosts of its pool, if the program names one.
    pub(super) pool_founders: Vec<String>,
    /// The operator's additions to the node's file, in TOML.
    pub(super) settings: String,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MachinePorts {
    pub(super) quic: u16,
    pub(super) http: u16,
    pub(super) app: u16,
    /// Only for a program with both routes and a gateway.
    pub(super) gateway: Option<u16>,
}

impl Inventory {
    /// Nodes on one loopback address get consecutive ports.
    pub(super) fn add(&mut self, mut machine: DeployedMachine) -> Result<(), Failure> {
        let place = format!("{}={}", machine.name, machine.host);
        let refusal = |reason: &str| Failure::new(format!("{place}: {reason}"));
        if let Some(reason) = self.machines.iter().find_map(|other| machine.conflict_with(other)) {
            return Err(refusal(&reason));
        }
        if machine.ports.app == machine.ports.http || machine.ports.gateway == Some(machine.ports.http) {
            return Err(refusal("the program and the HTTP API would have the same port: change --http-port"));
        }
        while self.machines.iter().any(|it| it.host == machine.host && it.ports.overlap(machine.ports)) {
            machine.ports =
                machine.ports.following().ok_or_else(|| refusal("no ports are left: give lower ones"))?;
        }
        self.machines.push(machine);
        Ok(())
    }

    pub(super) fn remove(&mut self, name: &str) -> Result<(), Failure> {
        let Some(index) = self.machines.iter().position(|it| it.name == name) else {
            let names: Vec<&str> = self.machines.iter().map(|it| it.name.as_str()).collect();
            return Err(Failure::new(format!(
                "--remove: there is no machine {name:?}, only {}",
                names.join(", ")
            )));
        };
        if self.machines.len() == 1 {
            return Err(Failure::new(format!("--remove: {name} is the last machine")));
        }
        self.machines.remove(index);
        Ok(())
    }

    /// Whether all nodes run on the operator's own machine.
    pub(super) fn is_local(&self) -> bool {
        self.machines.iter().all(|it| it.host.is_loopback())
    }

    /// The load balancers, and the IP addresses of the API gateways, which pass requests on to the routes of other machines.
    pub(super) fn proxy_addresses(&self) -> Vec<String> {
        let gateways = self.machines.iter().filter(|it| it.has_gateway()).map(|it| &it.host);
        let gateways = gateways.filter(|it| matches!(it, MachineHost::Ip(ip) if !ip.is_loopback()));
        self.trusted_proxies
            .iter()
            .map(Network::to_string)
            .chain(gateways.map(MachineHost::to_string))
            .collect()
    }

    /// Where the load balancer sends requests.
    pub(super) fn public_addresses(&self) -> Vec<String> {
        let public = self.machines.iter().filter(|it| it.is_public);
        public.map(|it| it.host.with_port(it.ports.gateway.unwrap_or(it.ports.app))).collect()
    }
}

impl DeployedMachine {
    pub(super) fn peer_name(&self) -> Result<PeerName, Failure> {
        PeerName::new(&self.name).ok_or_else(|| Failure::new(format!("{:?}: {NAME_RULE}", self.name)))
    }

    /// What follows `--config FILE` in the command of its node.
    pub(super) fn arguments(&self) -> String {
        self.service.as_ref().map(|service| format!(" --service {service}")).unwrap_or_default()
    }

    /// Of several services, only a gateway is public.
    fn has_gateway(&self) -> bool {
        self.ports.gateway.is_some() || (self.service.is_some() && self.is_public)
    }

    fn conflict_with(&self, other: &Self) -> Option<String> {
        let Self { name, host, .. } = other;
        if self.name == *name {
            Some(format!("the machine at {host} has this name already"))
        } else if self.host == *host && !host.is_loopback() {
            Some(format!("{name} has this address already, and each node needs a machine of its own"))
        } else if self.host.is_loopback() != host.is_loopback() {
            Some(format!("it cannot link with {name} at {host}: use loopback for all nodes or for none"))
        } else if self.host.is_ipv6() != host.is_ipv6() {
            Some(format!(
                "it cannot link with {name} at {host}: use IPv6 addresses for all nodes or for none"
            ))
        } else if self.service.is_some() != other.service.is_some() {
            let how = if other.service.is_some() { "with" } else { "without" };
            Some(format!("{name} was deployed {how} --service, so all machines have to be"))
        } else {
            None
        }
    }
}

impl MachinePorts {
    pub(super) const DEFAULT: Self = Self { quic: 7400, http: 8080, app: 8000, gateway: None };

    fn tcp(self) -> [u16; 3] {
        [self.http, self.app, self.gateway.unwrap_or(self.app)]
    }

    fn overlap(self, other: Self) -> bool {
        self.quic == other.quic || self.tcp().iter().any(|port| other.tcp().contains(port))
    }

    fn following(self) -> Option<Self> {
        let has_room = self.quic < u16::MAX && !self.tcp().contains(&u16::MAX);
        has_room.then(|| Self {
            quic: self.quic + 1,
            http: self.http + 1,
            app: self.app + 1,
            gateway: self.gateway.map(|port| port + 1),
        })
    }
}

/// Reads `NAME=ADDRESS`.
pub(super) fn parse_machine(text: &str) -> Result<(String, MachineHost), Failure> {
    let refusal = |reason: &str| Failure::new(format!("{text:?}: {reason}"));
    let (name, address) =
        text.split_once('=').ok_or_else(|| refusal("write NAME=ADDRESS, such as node-1=10.0.0.1"))?;
    if PeerName::new(name).is_none() {
        return Err(refusal(NAME_RULE));
    }
    if name == AUTHORITY {
        return Err(refusal("the files of the authority have this name, so choose another"));
    }
    Ok((name.to_owned(), MachineHost::try_from(address.to_owned()).map_err(refusal)?))
}

/// The first five or three names, or all of fewer. A fourth voter would tolerate no further failure.
pub(super) fn founders_among(mut names: Vec<String>) -> Vec<String> {
    names.truncate(if names.len() >= 5 { 5 } else { 3 });
    names
}

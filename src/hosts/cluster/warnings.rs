//! What is wrong with a user's own programs, although they run.

use std::net::IpAddr;

use crate::base::event::event_text::{Lang, say};
use crate::base::types::NodeId;
use crate::model::wire::services::SavedFile;
use crate::stores::ProbeFailure;

const OWN_ADDRESS_DIFFERS: &str = "in the shared network, its own address differs from the one that its peers get; if the \
    nodes send or compare their addresses, let them use ids, or see ADVERTISE_ADDR in: cluster manual compose";

/// Each `output` has the last lines of the node, joined into one.
#[derive(Debug, Clone)]
pub(crate) enum Warning {
    AllAddresses(IpAddr),
    /// In a private network.
    OnlyLoopback,
    SlowStart {
        node: NodeId,
        seconds: u64,
    },
    /// The programs run without a store client, because `node` gave this `answer` to GET /status.
    OtherRoutes {
        node: NodeId,
        answer: String,
    },
    UnknownHost(NodeId),
    NoStatus {
        node: NodeId,
        failure: ProbeFailure,
        has_routes: bool,
        output: String,
    },
    Flood {
        node: NodeId,
        output: String,
    },
    NoLeader {
        /// No node has sent anything to a peer, or printed an error.
        are_nodes_silent: bool,
    },
    /// The user and a service have changed the same file.
    Conflict {
        service: String,
        file: SavedFile,
    },
    /// A service has failed, or has not opened its port. The cluster runs without it.
    ServiceFails {
        service: NodeId,
        name: String,
        problem: String,
    },
    /// In a shared network.
    OwnAddressDiffers,
    /// Names the first service of `cluster compose` to which `warning` applies.
    OfService {
        name: String,
        warning: Box<Warning>,
    },
}

impl Warning {
    /// Two warnings with one topic differ only in their details. The topics give the order of warnings.
    pub(crate) fn topic(&self) -> (u8, Option<NodeId>) {
        match self {
            Warning::AllAddresses(_) | Warning::OnlyLoopback => (0, None),
            Warning::SlowStart { .. } => (1, None),
            Warning::OtherRoutes { .. } => (2, None),
            Warning::UnknownHost(_) => (3, None),
            Warning::NoStatus { node, .. } => (4, Some(node.clone())),
            Warning::Flood { node, .. } => (5, Some(node.clone())),
            Warning::NoLeader { .. } => (6, None),
            Warning::Conflict { .. } => (9, None),
            Warning::ServiceFails { service, .. } => (7, Some(service.clone())),
            Warning::OwnAddressDiffers => (8, None),
            Warning::OfService { warning, .. } => warning.topic(),
        }
    }

    pub(crate) fn describe(&self, lang: Lang) -> String {
        let quote = |output: &str| match output {
            "" => String::new(),
            _ => say!(
                lang,
                "; its last lines: {output}",
                " ; ses dernières lignes : {output}"
            ),
        };
        match self {
            Warning::AllAddresses(ip) => say!(
                lang,
                "the program listens on all addresses ({ip}), so other machines can read and write its keys; outside Docker, listen on 127.0.0.1",
                "le programme écoute sur toutes les adresses ({ip}), donc d'autres machines peuvent lire et écrire ses clés ; hors de Docker, écoutez sur 127.0.0.1"
            ),
            Warning::OnlyLoopback => say!(
                lang,
                "the program listens only on 127.0.0.1, where Docker would not reach it; in a container, listen on 0.0.0.0",
                "le programme n'écoute que sur 127.0.0.1, où Docker ne l'atteindrait pas ; dans un conteneur, écoutez sur 0.0.0.0"
            ),
            Warning::SlowStart { node, seconds } => say!(
                lang,
                "{node} took {seconds} s to listen, and each revive will take as long; build the program beforehand if you can",
                "{node} a mis {seconds} s à écouter, et chaque redémarrage sera aussi long ; compilez le programme avant, si possible"
            ),
            Warning::UnknownHost(node) => say!(
                lang,
                "{node} looks up a host that does not exist outside Docker, so it may not reach its peers; use the addresses in PEERS as they are, or run a Compose file with --network private",
                "{node} cherche un hôte qui n'existe pas hors de Docker, et n'atteint peut-être pas ses pairs ; utilisez les adresses de PEERS telles quelles, ou lancez un fichier Compose avec --network private"
            ),
            Warning::NoStatus {
                node,
                failure,
                has_routes,
                output,
            } => {
                let status = match has_routes {
                    true => say!(lang, "its status", "son statut"),
                    false => "GET /status".to_owned(),
                };
                let why = failure.describe(lang) + &quote(output);
                say!(
                    lang,
                    "{node} fails at {status}: {why}",
                    "{node} échoue sur {status} : {why}"
                )
            }
            Warning::Flood { node, output } => {
                say!(
                    lang,
                    "{node} floods its output, which slows all nodes, and only the latest lines are kept",
                    "{node} inonde sa sortie, ce qui ralentit tous les nœuds ; seules les dernières lignes sont gardées"
                ) + &quote(output)
            }
            Warning::ServiceFails { name, problem, .. } => say!(
                lang,
                "the service {name}: {problem}",
                "le service {name} : {problem}"
            ),
            Warning::Conflict {
                service,
                file: SavedFile { original, place },
            } => say!(
                lang,
                "you and the service {service} have both changed {original}; your change applies, and its version is in {place}",
                "vous et le service {service} avez modifié {original} ; votre modification s'applique, et sa version est dans {place}"
            ),
            // Only `grade` shows warnings in French, and it shows none of these.
            Warning::OfService { name, warning } => {
                format!("the service {name}: {}", warning.describe(lang))
            }
            Warning::OwnAddressDiffers => OWN_ADDRESS_DIFFERS.to_owned(),
            Warning::OtherRoutes { node, answer } => format!(
                "{node} fails at GET /status: {answer}; faults, logs and the page work, but roles, put, get and verdicts need `cluster up` with --routes FILE; for a file to fill in, type: cluster init routes"
            ),
            Warning::NoLeader {
                are_nodes_silent: true,
            } => format!(
                "no node has led yet, or sent anything to a peer. {}",
                describe_opaque_peers(Lang::En)
            ),
            Warning::NoLeader { .. } => {
                "no node has led yet; `cluster grade` says what the election lacks".to_owned()
            }
        }
    }
}

/// The mistake of the chapter's own programs. It fits only nodes that send nothing.
pub(crate) fn describe_opaque_peers(lang: Lang) -> String {
    say!(
        lang,
        "A possible cause: the addresses in PEERS are opaque, and hold no ids. Read the ids from PEER_IDS (in the same order), or from the status of each peer.",
        "Une cause possible : les adresses de PEERS sont opaques, et ne contiennent pas d'identifiant. Lisez les identifiants dans PEER_IDS (dans le même ordre), ou dans le statut de chaque pair."
    )
}

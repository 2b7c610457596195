//! Connects to a cluster that someone else runs: checks the endpoints and the user, and names the members.
//!
//! We contact only the given endpoints, so `status` shows no leader while another member leads. Unix sockets, discovery
//! through DNS and the keys of `--auto-tls` are not supported. With `--client-cert-auth`, the gateway logs in to its
//! own member, so the server's certificate must also allow `clientAuth`.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_ok;

use super::connection::{self, Connection, Credentials, within};
use super::endpoint::{explain, url_of};
use super::failure::Failure;
use super::json::{ListedMember, Status};
use super::key_range::KeyRange;
use super::member::Member;
use super::permissions::{describe_limits, readable_keys};
use super::tls::{self, Tls};
use super::{Etcd, id_as_name, names};
use crate::base::sync::Mutex;
use crate::base::task::join_few;
use crate::base::text::{join, join_names};
use crate::base::types::NodeId;
use crate::stores::StoreClient;

/// For each step of the check.
const TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Remote {
    pub(crate) client: Arc<dyn StoreClient>,
    pub(crate) urls: BTreeMap<NodeId, String>,
    pub(crate) warnings: Vec<String>,
}

/// An endpoint and its first answer.
struct Contact {
    member: Arc<Member>,
    answer: Result<Greeting, Failure>,
}

/// What a member says about itself and its cluster.
struct Greeting {
    status: Status,
    members: Vec<ListedMember>,
}

/// Connects to an existing etcd cluster. At least one of `endpoints` must respond. The client uses only these
/// endpoints, and never the addresses that the members advertise.
pub(crate) async fn remote(
    endpoints: &[String],
    tls: &Tls<'_>,
    credentials: Option<Credentials>,
) -> Result<Remote, String> {
    let urls = endpoints
        .iter()
        .map(|endpoint| url_of(endpoint, tls.is_given()))
        .collect::<Result<BTreeSet<_>, _>>()?;

    let mut warnings = Vec::new();
    if tls.is_given() {
        for url in urls.iter().filter(|url| !is_secure(url)) {
            warnings.push(format!("{url} gets no TLS, because it begins with http://"));
        }
    }

    let contacts = contact_all(urls, tls, credentials.as_ref()).await?;
    let newest = one_cluster(&contacts)?;

    let readable = check_user(&contacts, credentials.as_ref()).await?;
    warnings.extend(describe_limits(&readable));

    let members = name_endpoints(&contacts, &newest.members, &mut warnings);
    let names = names(&newest.members);
    warnings.extend(describe_unreached(&names, &members));

    // A failure here costs only the first probe its details.
    let preparations = contacts
        .iter()
        .map(|contact| within(TIMEOUT, contact.prepare_probes(&readable)));
    join_few(preparations).await;

    let urls = members
        .iter()
        .map(|(node, member)| (node.clone(), member.connection.url.clone()))
        .collect();
    let client = Arc::new(Etcd {
        members,
        cluster_id: Some(newest.status.header.cluster_id),
        names: Mutex::new(names),
        readable: readable.into(),
    });
    Ok(Remote {
        client,
        urls,
        warnings,
    })
}

fn is_secure(url: &str) -> bool {
    url.starts_with("https:")
}

async fn contact_all(
    urls: BTreeSet<String>,
    tls: &Tls<'_>,
    credentials: Option<&Credentials>,
) -> Result<Vec<Contact>, String> {
    let config = if urls.iter().any(|url| is_secure(url)) {
        tls.config()?
    } else {
        tls::unused()
    };
    let http = connection::http(config);

    let connections = urls
        .into_iter()
        .map(|url| Connection::new(url, http.clone(), credentials.cloned()));
    Ok(join_few(connections.map(Contact::make)).await)
}

impl Contact {
    async fn make(connection: Connection) -> Contact {
        let greeting = async {
            Ok(Greeting {
                status: connection.status().await?,
                members: connection.members().await?,
            })
        };
        let answer = within(TIMEOUT, greeting).await;

        Contact {
            member: Member::new(connection),
            answer,
        }
    }

    fn url(&self) -> &str {
        &self.member.connection.url
    }

    /// Returns the member that answered, or else the one that advertises this endpoint.
    fn member_id(&self, listed: &[ListedMember]) -> Option<u64> {
        if let Ok(greeting) = &self.answer {
            return Some(greeting.status.header.member_id);
        }

        let is_this = |url: &String| url_of(url, false).as_deref() == Ok(self.url());
        listed
            .iter()
            .find(|member| member.client_urls.iter().any(is_this))
            .map(|member| member.id)
    }

    fn describe(&self) -> String {
        let url = self.url();
        match &self.answer {
            Ok(greeting) => format!("{url}: cluster {:x}", greeting.status.header.cluster_id),
            Err(failure) => format!("{url}: {}", explain(failure, Some(url))),
        }
    }

    /// Makes the first probe complete, also that of a distant or large cluster.
    async fn prepare_probes(&self, readable: &[KeyRange]) -> Result<(), Failure> {
        let Greeting { status, .. } = self.answer.as_ref().map_err(Failure::clone)?;

        self.member.recount(status.header.revision, readable).await;
        if status.leads() {
            self.member.confirm(status.term).await?;
        }
        Ok(())
    }
}

/// Checks that all answering endpoints belong to one cluster. Returns the answer with the newest list of members.
fn one_cluster(contacts: &[Contact]) -> Result<&Greeting, String> {
    let lines = join(contacts.iter().map(Contact::describe), "\n  ");
    let mut greetings = contacts
        .iter()
        .filter_map(|contact| contact.answer.as_ref().ok());

    let newest = greetings
        .clone()
        .max_by_key(|greeting| (greeting.status.term, greeting.status.leads()))
        .ok_or_else(|| format!("cannot attach to any endpoint:\n  {lines}"))?;

    let cluster_id = newest.status.header.cluster_id;
    if greetings.any(|greeting| greeting.status.header.cluster_id != cluster_id) {
        return Err(format!(
            "the endpoints belong to different clusters; name those of one:\n  {lines}"
        ));
    }
    Ok(newest)
}

/// Gives each endpoint the name of its member. Of two endpoints of one member, one that answers is kept.
fn name_endpoints(
    contacts: &[Contact],
    listed: &[ListedMember],
    warnings: &mut Vec<String>,
) -> BTreeMap<NodeId, Arc<Member>> {
    let (answering, silent): (Vec<_>, Vec<_>) =
        contacts.iter().partition(|contact| contact.answer.is_ok());
    warnings.extend(silent.iter().map(|contact| contact.describe()));

    let names = names(listed);
    let mut members = BTreeMap::new();
    for (contact, number) in answering.into_iter().chain(silent).zip(1..) {
        let node = match contact.member_id(listed) {
            Some(id) => names.get(&id).cloned().unwrap_or_else(|| id_as_name(id)),
            None => NodeId::new(&format!("endpoint-{number}")).expect("this is a node id"),
        };

        match members.entry(node) {
            Entry::Vacant(free) => {
                free.insert(contact.member.clone());
            }
            Entry::Occupied(taken) => warnings.push(format!(
                "{} is left out: it is a second address of {}",
                contact.url(),
                taken.key()
            )),
        }
    }
    members
}

/// Returns a warning if the cluster has members that none of the endpoints leads to.
fn describe_unreached(
    names: &BTreeMap<u64, NodeId>,
    reached: &BTreeMap<NodeId, Arc<Member>>,
) -> Option<String> {
    let unreached = names.values().filter(|name| !reached.contains_key(name));
    let mut unreached = Vec::from_iter(unreached.map(NodeId::to_string));
    if unreached.is_empty() {
        return None;
    }

    unreached.sort();
    Some(format!(
        "no endpoint reaches {}; name all members with --endpoints to see all",
        join_names(&unreached)
    ))
}

/// Returns the keys that the user may read, from the first member that can tell.
async fn check_user(
    contacts: &[Contact],
    credentials: Option<&Credentials>,
) -> Result<Vec<KeyRange>, String> {
    let answering = contacts.iter().filter(|contact| contact.answer.is_ok());
    let attempts = answering.map(|contact| {
        let attempt = readable_keys(&contact.member.connection, credentials);
        Box::pin(within(TIMEOUT, attempt))
    });

    match select_ok(attempts).await {
        Ok((readable, _)) => Ok(readable),
        Err(failure) => Err(format!("cannot attach: {}", explain(&failure, None))),
    }
}

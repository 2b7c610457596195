//! Connects to a cluster that someone else runs: checks the endpoints and the user, and names the members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_ok;
use reqwest::Url;
use serde_json::json;

use super::connection::{self, Call, Connection, Credentials, within};
use super::failure::{Failure, Refusal};
use super::json::{ListedMember, Range, Status, User, UserRole, encode};
use super::key_range::KeyRange;
use super::member::Member;
use super::tls::{self, Tls};
use super::{Etcd, id_as_name, names};
use crate::base::order::CollectMap;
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
    answer: Result<(Status, Vec<ListedMember>), Failure>,
}

/// Connects to `endpoints`, of which one must answer. It never dials the addresses that members advertise.
pub(crate) async fn remote(
    endpoints: &[String],
    tls: &Tls<'_>,
    credentials: Option<Credentials>,
) -> Result<Remote, String> {
    let urls = endpoints
        .iter()
        .map(|endpoint| url_of(endpoint, tls.is_given()))
        .collect::<Result<BTreeSet<_>, _>>()?;
    let is_secure = |url: &String| url.starts_with("https:");
    let http = connection::http(if urls.iter().any(is_secure) {
        tls.config()?
    } else {
        tls::unused()
    });
    let plain = urls.iter().filter(|url| tls.is_given() && !is_secure(url));
    let mut warnings: Vec<_> = plain
        .map(|url| format!("{url} gets no TLS, because it begins with http://"))
        .collect();

    let connections = urls
        .into_iter()
        .map(|url| Connection::new(url, http.clone(), credentials.clone()));
    let contacts = join_few(connections.map(Contact::make)).await;
    let (cluster_id, listed) = one_cluster(&contacts)?;
    let readable = check_user(&contacts, credentials.as_ref()).await?;
    warnings.extend(describe_limits(&readable));
    let members = name_endpoints(&contacts, listed, &mut warnings);
    join_few(
        contacts
            .iter()
            .map(|contact| within(TIMEOUT, contact.prepare_probes(&readable))),
    )
    .await;

    let urls = members
        .iter()
        .map(|(node, member)| (node.clone(), member.connection.url.clone()))
        .collect_map();
    let client = Arc::new(Etcd {
        members,
        cluster_id: Some(cluster_id),
        names: Mutex::new(names(listed)),
        readable: readable.into(),
    });
    Ok(Remote {
        client,
        urls,
        warnings,
    })
}

/// Returns `scheme://host:port`. An endpoint without a scheme uses TLS if any flag for TLS is given, as in etcdctl.
pub(crate) fn url_of(endpoint: &str, has_tls_flags: bool) -> Result<String, String> {
    let endpoint = endpoint.trim();
    if endpoint.contains('@') {
        return Err("an endpoint holds a user or a password; give them with --user".to_owned());
    }
    let usual = if has_tls_flags { "https" } else { "http" };
    let (scheme, address) = endpoint.split_once("://").unwrap_or((usual, endpoint));
    let host = if address.starts_with(':') {
        "127.0.0.1"
    } else {
        ""
    };
    let url = Url::parse(&format!("{scheme}://{host}{address}")).ok();
    let url = url.filter(|url| {
        matches!(url.scheme(), "http" | "https") && url.path() == "/" && url.query().is_none()
    });
    let text = url.and_then(|url| {
        Some(format!(
            "{}://{}:{}",
            url.scheme(),
            url.host_str()?,
            url.port_or_known_default()?
        ))
    });
    text.ok_or_else(|| format!("{endpoint:?} is not an endpoint; write HOST:PORT, http://HOST:PORT or https://HOST:PORT"))
}

impl Contact {
    async fn make(connection: Connection) -> Contact {
        let ask = async { Ok((connection.status().await?, connection.members().await?)) };
        let answer = within(TIMEOUT, ask).await;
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
        if let Ok((status, _)) = &self.answer {
            return Some(status.header.member_id);
        }
        let is_this = |url: &String| url_of(url, false).is_ok_and(|url| url == self.url());
        listed
            .iter()
            .find(|member| member.client_urls.iter().any(is_this))
            .map(|member| member.id)
    }

    fn describe(&self) -> String {
        match &self.answer {
            Ok((status, _)) => format!("{}: cluster {:x}", self.url(), status.header.cluster_id),
            Err(failure) => format!(
                "{}: {failure}{}",
                self.url(),
                hint(self.url(), &failure.to_string())
            ),
        }
    }

    /// Makes the first probe complete, also that of a distant or large cluster.
    async fn prepare_probes(&self, readable: &[KeyRange]) -> Result<(), Failure> {
        let (status, _) = self.answer.as_ref().map_err(Failure::clone)?;
        self.member.recount(status.header.revision, readable).await;
        if status.leads() {
            self.member.confirm(status.term).await?;
        }
        Ok(())
    }
}

fn hint(url: &str, failure: &str) -> &'static str {
    let says = |text| failure.contains(text);
    if says("not valid for name") {
        "; use a name that the certificate lists"
    } else if says("invalid peer certificate") {
        "; check --cacert"
    } else if says("corrupt message") || says("handshake eof") {
        "; if it has no TLS, begin the endpoint with http://"
    } else if url.starts_with("https:") && (says("fatal alert") || says("connection broke")) {
        "; check --cert and --key"
    } else if url.starts_with("http:") && (says("connection broke") || says("400 Bad Request")) {
        "; if it has TLS, begin the endpoint with https://"
    } else if says("authentication failed") {
        "; check --user and the password"
    } else if says("permission denied") {
        "; this version of etcd tells its status only to users with the role root"
    } else if says("bad certificate") || says("connection error") || says("connection closed") {
        "; the JSON gateway cannot reach its own member: the server's certificate must also allow clientAuth"
    } else {
        ""
    }
}

/// Returns the id and the members of the cluster to which all answering endpoints belong.
fn one_cluster(contacts: &[Contact]) -> Result<(u64, &[ListedMember]), String> {
    let lines = join(contacts.iter().map(Contact::describe), "\n  ");
    let answers = || {
        contacts
            .iter()
            .filter_map(|contact| contact.answer.as_ref().ok())
    };
    let Some((newest, listed)) = answers().max_by_key(|(status, _)| (status.term, status.leads()))
    else {
        return Err(format!("cannot attach to any endpoint:\n  {lines}"));
    };
    if answers().any(|(status, _)| status.header.cluster_id != newest.header.cluster_id) {
        return Err(format!(
            "the endpoints belong to different clusters; name those of one:\n  {lines}"
        ));
    }
    Ok((newest.header.cluster_id, listed))
}

fn name_endpoints(
    contacts: &[Contact],
    listed: &[ListedMember],
    warnings: &mut Vec<String>,
) -> BTreeMap<NodeId, Arc<Member>> {
    let names = names(listed);
    let mut members = BTreeMap::new();
    let (answering, silent): (Vec<_>, Vec<_>) =
        contacts.iter().partition(|contact| contact.answer.is_ok());
    warnings.extend(silent.iter().map(|contact| contact.describe()));
    for (contact, number) in answering.into_iter().chain(silent).zip(1..) {
        let node = match contact.member_id(listed) {
            Some(id) => names.get(&id).cloned().unwrap_or_else(|| id_as_name(id)),
            None => NodeId::new(&format!("endpoint-{number}")).expect("this is a node id"),
        };
        if members.contains_key(&node) {
            warnings.push(format!(
                "{} is left out: it is a second address of {node}",
                contact.url()
            ));
        }
        members
            .entry(node)
            .or_insert_with(|| contact.member.clone());
    }
    let mut missing: Vec<_> = names
        .values()
        .filter(|name| !members.contains_key(name))
        .map(NodeId::to_string)
        .collect();
    missing.sort();
    if !missing.is_empty() {
        warnings.push(format!(
            "no endpoint reaches {}; name all members with --endpoints to see all",
            join_names(&missing)
        ));
    }
    members
}

/// Returns the keys that the user may read, from the first member that can tell.
async fn check_user(
    contacts: &[Contact],
    credentials: Option<&Credentials>,
) -> Result<Vec<KeyRange>, String> {
    let answering = contacts.iter().filter(|contact| contact.answer.is_ok());
    let attempts = answering.map(|contact| {
        Box::pin(within(
            TIMEOUT,
            readable_keys(&contact.member.connection, credentials),
        ))
    });
    match select_ok(attempts).await {
        Ok((readable, _)) => Ok(readable),
        Err(failure) => Err(format!(
            "cannot attach: {failure}{}",
            hint("", &failure.to_string())
        )),
    }
}

async fn readable_keys(
    connection: &Connection,
    credentials: Option<&Credentials>,
) -> Result<Vec<KeyRange>, Failure> {
    let Some(credentials) = credentials else {
        // Fails if etcd requires a user.
        let read = json!({ "key": encode([0]), "serializable": true, "count_only": true });
        connection
            .call::<Range>(Call::new("kv/range", read))
            .await?;
        return Ok(vec![KeyRange::all()]);
    };
    let mut read_all = KeyRange::all().request();
    read_all["count_only"] = true.into();
    match connection
        .call::<Range>(Call::new("kv/range", read_all))
        .await
    {
        Err(Failure::Refused(Refusal::Denied, _)) => {
            granted_keys(connection, &credentials.user).await
        }
        answer => answer.map(|_| vec![KeyRange::all()]),
    }
}

/// Every user may look at their own roles.
async fn granted_keys(connection: &Connection, user: &str) -> Result<Vec<KeyRange>, Failure> {
    let User { roles } = connection
        .call(Call::new("auth/user/get", json!({ "name": user })))
        .await?;
    let mut ranges = Vec::new();
    for role in roles {
        let UserRole { perm } = connection
            .call(Call::new("auth/role/get", json!({ "role": role })))
            .await?;
        ranges.extend(
            perm.iter()
                .filter(|permission| permission.kind != "WRITE")
                .map(KeyRange::permitted_by),
        );
    }
    Ok(KeyRange::merge(ranges))
}

fn describe_limits(readable: &[KeyRange]) -> Option<String> {
    if readable.is_empty() {
        return Some("the user may read no keys".to_owned());
    }
    let ranges: Vec<_> = readable.iter().map(KeyRange::to_string).collect();
    (readable != [KeyRange::all()]).then(|| {
        format!(
            "the user may read only {}; status, keys and export see no other keys",
            join_names(&ranges)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_read_as_etcdctl_reads_them() {
        for (endpoint, has_tls_flags, url) in [
            ("localhost:2379", false, "http://localhost:2379"),
            (" [::1]:2379", true, "https://[::1]:2379"),
            (":2379", false, "http://127.0.0.1:2379"),
            ("http://localhost:2379/", true, "http://localhost:2379"),
            ("HTTPS://localhost", false, "https://localhost:443"),
        ] {
            assert_eq!(url_of(endpoint, has_tls_flags).unwrap(), url);
        }
        for endpoint in [
            "",
            "unix://etcd:1",
            "localhost:99999",
            "localhost:1/v3",
            "http://root:secret@localhost:1",
        ] {
            assert!(!url_of(endpoint, false).unwrap_err().contains("secret"));
        }
    }
}

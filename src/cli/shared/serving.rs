//! Puts the control server in front of a cluster of this process, and writes the state file by which commands find it.

use std::path::PathBuf;
use std::sync::{Arc, Weak};

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::base::secrets::with_password;
use crate::base::server::reachable;
use crate::base::task;
use crate::cli::shared::out;
use crate::client::control::ControlClient;
use crate::client::registry::{RegistryError, StateFile, StateFileLock};
use crate::front::control::{self, Access};
use crate::front::lessons::desk::Desk;
use crate::hosts::cluster::StartError;
use crate::hosts::cluster::access::AccessRules;
use crate::hosts::cluster::boot::random_seed;
use crate::hosts::cluster::host::NodeHost;
use crate::hosts::cluster::sockets::ReservedPort;
use crate::model::wire::control::NodeAddress;
use crate::trials::harness::temporary_cluster::{PresentHost, TemporaryCluster};

/// The port and the token of a control server. The clusters of a lesson share one, so that an open page reaches them all.
pub(crate) struct ControlPort {
    listener: std::net::TcpListener,
    token: String,
    /// The lessons that the page shows in place of the tours.
    classroom: Option<Arc<Desk>>,
}

impl ControlPort {
    pub(crate) fn open(
        port: ReservedPort,
        classroom: Option<Arc<Desk>>,
    ) -> Result<ControlPort, StartError> {
        Ok(ControlPort {
            listener: port.listen().map_err(cannot_serve)?,
            token: format!("{:016x}{:016x}", random_seed()?, random_seed()?),
            classroom,
        })
    }
}

fn cannot_serve(error: std::io::Error) -> StartError {
    StartError::system("cannot serve", &error)
}

impl TemporaryCluster {
    /// Serves `cluster` on `port`. `cluster down` cancels `down`. `log` is that of a process in the background.
    pub(crate) fn serve(
        cluster: Arc<dyn NodeHost>,
        port: &ControlPort,
        rules: AccessRules,
        name_lock: Option<Arc<StateFileLock>>,
        log: Option<PathBuf>,
        down: CancellationToken,
    ) -> Result<TemporaryCluster, StartError> {
        let listener = port.listener.try_clone().and_then(TcpListener::from_std);
        let listener = listener.map_err(cannot_serve)?;
        let info = cluster.info();
        let purpose = name_lock.as_deref().map(StateFileLock::purpose);
        let state = StateFile {
            name: info.name,
            pid: info.pid,
            version: info.program,
            control: format!(
                "http://{}",
                reachable(listener.local_addr().map_err(cannot_serve)?)
            ),
            token: port.token.clone(),
            nonce: info.nonce,
            started_at: info.started_at,
            nodes: nodes_with_password(&*cluster),
            log,
            purpose: purpose.unwrap_or_default(),
        };
        let control = ControlClient::new(&state.control, &state.token)
            .map_err(|error| StartError::system("cannot start a client", &error))?;
        let (announce, present) = watch::channel(PresentHost::new(cluster.clone()));
        // A weak reference: once the lock is released, the state file must not come back.
        let (latest, weak_lock, first) = (
            present.clone(),
            name_lock.as_ref().map(Arc::downgrade),
            state.clone(),
        );
        let members_changed = Box::new(move || {
            let host = latest.borrow().host.clone();
            if let Some(name_lock) = weak_lock.as_ref().and_then(Weak::upgrade)
                && let Err(error) = publish(&name_lock, &first, &*host)
            {
                out::warn(&format!(
                    "cluster: cannot write the new list of nodes to the state file: {error}"
                ));
            }
        });
        let (token, stop) = (state.token.clone(), CancellationToken::new());
        let access = Access {
            token,
            rules,
            members_changed,
        };
        let server = control::serve(
            announce,
            port.classroom.clone(),
            listener,
            access,
            down,
            stop.clone(),
        );
        Ok(TemporaryCluster {
            control,
            state,
            _name_lock: name_lock,
            cluster,
            present,
            stop,
            server: task::spawn(server),
        })
    }
}

/// Only our user can read a state file, so its URLs are complete.
fn nodes_with_password(cluster: &dyn NodeHost) -> Vec<NodeAddress> {
    let mut nodes = cluster.info().nodes;
    for node in &mut nodes {
        node.url = with_password(&node.url, cluster.password());
    }
    nodes
}

/// Writes the state file, with the current nodes.
pub(crate) fn publish(
    name_lock: &StateFileLock,
    state: &StateFile,
    cluster: &dyn NodeHost,
) -> Result<(), RegistryError> {
    let mut state = state.clone();
    state.nodes = nodes_with_password(cluster);

    let engine = cluster.store().engine().map(str::to_owned);
    let may_replay = cluster.core().net.journal().may_replay();
    name_lock.publish(&state, engine, may_replay)
}

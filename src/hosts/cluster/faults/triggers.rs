//! Arms triggers, and turns one that fires into an ordinary fault of the node at which it fired.

use std::collections::BTreeMap;
use std::time::Duration;

use tracing::debug;

use crate::base::event::Event;
use crate::base::task::{self, join_few};
use crate::base::types::NodeId;
use crate::hosts::cluster::core::ClusterCore;
use crate::hosts::cluster::faults::check_duration;
use crate::hosts::cluster::faults::nodes::invalid_request;
use crate::hosts::cluster::requests::MAX_TRIGGERS;
use crate::hosts::cluster::unrepeatable::Unrepeatable;
use crate::model::faults::target::{Target, targets};
use crate::model::faults::{Hold, MessageSelector};
use crate::model::host::{Caller, HostError};
use crate::model::wire::faults::{FaultRequest, NO_PATHS};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::triggers::{
    ClientRequest, Moment, NO_DURATION, RequestFault, TURN, Trigger, TriggerState,
};

/// The registered methods of HTTP, and two that caches use.
const HTTP_METHODS: &str = "ACL BAN BASELINE-CONTROL BIND CHECKIN CHECKOUT CONNECT COPY DELETE GET HEAD LABEL LINK LOCK \
    MERGE MKACTIVITY MKCALENDAR MKCOL MKREDIRECTREF MKWORKSPACE MOVE OPTIONS ORDERPATCH PATCH POST PROPFIND PROPPATCH PURGE \
    PUT QUERY REBIND REPORT SEARCH TRACE UNBIND UNCHECKOUT UNLINK UNLOCK UPDATE UPDATEREDIRECTREF VERSION-CONTROL";

/// Schemes of protocols that the proxy does not read. Any other name may stand for one that it does.
const UNREAD_SCHEMES: [&str; 12] = [
    "amqp",
    "grpc",
    "https",
    "memcached",
    "mongodb",
    "mqtt",
    "mysql",
    "nats",
    "postgres",
    "postgresql",
    "rediss",
    "smtp",
];

impl ClusterCore {
    pub(crate) async fn arm(&self, trigger: Trigger) -> Result<TriggerState, HostError> {
        let turn = self.net.journal().take_turn(None).await;
        let seeds = self.seeds().clone();
        let armed = self.try_to_arm(trigger).await;

        match armed {
            Ok(_) => self.net.journal().end(Unrepeatable::Trigger),
            // A refused trigger is in no journal, so it must not change the later faults of the run.
            Err(_) if turn.is_some() => *self.seeds() = seeds,
            Err(_) => {}
        }
        armed
    }

    async fn try_to_arm(&self, mut trigger: Trigger) -> Result<TriggerState, HostError> {
        // The paths that it must match are masked too.
        let is_path = |key: &&mut String| key.starts_with('/');
        if let Some(path) = trigger.key.as_mut().filter(is_path) {
            *path = self.net.mask(path);
        }
        trigger.check().map_err(invalid_request)?;
        self.check_moment(&trigger)?;
        if let Some(why) = self.why_never(&trigger)? {
            return Err(invalid_request(&why));
        }
        if trigger.fault == RequestFault::Hold {
            self.check_hold(Hold::All)?;
        }
        trigger.is_at_all = trigger.node.contains(&Target::All);
        trigger.is_from_all = trigger.from.contains(&Target::All);
        for names in [&mut trigger.node, &mut trigger.from] {
            if !names.is_empty() {
                let seed = self.seeds().draw();
                *names = targets(&self.resolver(seed).await?.nodes(names)?);
            }
        }
        if trigger.from.len() == 1 && trigger.from == trigger.node {
            return Err(invalid_request(
                "a node sends no message to itself: name another receiver",
            ));
        }
        let clients = self.host()?.store_clients();
        if let Some(clients) = &clients
            && let Some(recognizer) = clients.client.recognizer()
        {
            let routes = &self.net.requests().routes;
            routes.get_or_init(|| recognizer);
        }
        if trigger.at != Moment::Term {
            return self.arm_for_seen_request(trigger);
        }
        let (host, mut nodes) = (self.host()?, self.ids());
        nodes.retain(|node| trigger.selects_node(node));
        if !self.is_urgent() {
            host.check_links().await?;
        }
        let terms = join_few(nodes.iter().map(|node| host.term_of(node))).await;
        trigger.old_term = terms.into_iter().flatten().max().ok_or_else(|| {
            HostError::Refused(
                "none of these nodes tells its term; arm the trigger while one of them runs"
                    .to_owned(),
            )
        })?;
        let armed = self.arm_for_seen_request(trigger)?;
        self.net
            .requests()
            .follow_terms(armed.name.clone(), nodes, self.host.clone());
        Ok(armed)
    }

    fn check_moment(&self, trigger: &Trigger) -> Result<(), HostError> {
        check_duration(trigger.for_ms)?;
        if let Some(why) = self.host()?.subject().request_refusal(trigger.fault) {
            return Err(HostError::Unsupported(why.to_owned()));
        }
        if let StoreUnderTest::Other(store) = self.host()?.store()
            && let Some(why) = store.trigger_refusal(trigger.at)
        {
            return Err(HostError::Unsupported(format!(
                "{} cannot have this trigger: {why}",
                store.engine
            )));
        }
        Ok(())
    }

    /// Arms a trigger for a request that an earlier run has seen, whatever its method.
    pub(crate) fn arm_for_seen_request(&self, trigger: Trigger) -> Result<TriggerState, HostError> {
        self.check_moment(&trigger)?;
        self.net
            .requests()
            .arm(trigger, self.host.clone())
            .ok_or_else(|| {
                let heal = self.command("heal");
                HostError::Refused(format!(
                    "{MAX_TRIGGERS} triggers wait already; to remove them: {heal}"
                ))
            })
    }

    /// Returns why no request to these nodes can fire `trigger`, or why its fault would do nothing.
    fn why_never(&self, trigger: &Trigger) -> Result<Option<String>, HostError> {
        let host = self.host()?;
        let (nodes, subject) = (host.info().nodes, host.subject());
        if trigger.fault == RequestFault::Drop
            && trigger.for_ms.is_some()
            && !host.protocol().is_sql()
        {
            return Ok(Some(NO_DURATION.to_owned()));
        }
        if trigger.fault == RequestFault::Isolate && nodes.len() < 2 {
            return Ok(Some(
                "a single node cannot be isolated; use pause or kill".to_owned(),
            ));
        }
        if nodes.len() < 2
            && (trigger.fault == RequestFault::Hold || trigger.at == Moment::Delivered)
        {
            return Ok(Some(
                "a single node sends no messages to other nodes".to_owned(),
            ));
        }
        if trigger.at.is_between_nodes() {
            let has_path = trigger
                .only
                .iter()
                .any(|it| matches!(it, MessageSelector::Path(_)));
            return Ok((has_path && !subject.is_behind_gateway()).then(|| NO_PATHS.to_owned()));
        }
        let lacks =
            |methods: &[&str]| trigger.method.is_some() && !trigger.has_method_among(methods);
        if subject.is_in_process() {
            let why = "the methods of the built-in store are GET, HEAD, PUT and DELETE";
            return Ok(lacks(&["GET", "HEAD", "PUT", "DELETE"]).then(|| why.to_owned()));
        }
        // Each server has a protocol of its own.
        if subject.faults_only_connections() && nodes.len() > 1 {
            return Ok(None);
        }
        let scheme = nodes.first().and_then(|node| node.url.split(':').next());
        // The scheme describes only the client port.
        let store = host.store();
        let mut further = nodes.iter().filter_map(|node| store.addresses_of(&node.id));
        let has_one_port = further.all(BTreeMap::is_empty);
        let why = match scheme.unwrap_or_default() {
            _ if subject.is_users_program() && trigger.has_method_among(&["OPTIONS"]) => {
                "OPTIONS does not count as a request".to_owned()
            }
            "http"
                if has_one_port
                    && lacks(&Vec::from_iter(HTTP_METHODS.split(' ')))
                    && !trigger.has_method_among(&[TURN]) =>
            {
                "the nodes speak HTTP: give one of its methods, such as POST".to_owned()
            }
            "redis" if trigger.has_method_among(&["HEAD", "POST", "PUT", "PATCH", "DELETE"]) => {
                "the nodes speak Redis's protocol: give one of its commands, such as SET".to_owned()
            }
            "postgres" | "postgresql" if host.protocol().is_sql() => match trigger
                .has_method_among(&["GET", "HEAD", "POST", "PUT", "PATCH"])
            {
                true => {
                    "the nodes speak PostgreSQL's protocol: give a command of SQL, such as COMMIT"
                        .to_owned()
                }
                false => return Ok(None),
            },
            scheme
                if has_one_port
                    && UNREAD_SCHEMES.contains(&scheme)
                    && !trigger.can_fire_at_turn() =>
            {
                format!(
                    "the proxy cannot read {scheme}, so it only counts turns, and sees no method, key or effect; use --at before or --at answered, with --nth"
                )
            }
            _ => return Ok(None),
        };
        Ok(Some(why))
    }

    /// Returns the names of the injected faults when `request` may go on.
    pub(in crate::hosts) async fn fire(
        &self,
        fired: &TriggerState,
        request: &ClientRequest,
    ) -> Result<Vec<String>, HostError> {
        let (
            Trigger {
                fault, at, for_ms, ..
            },
            node,
        ) = (fired.trigger.clone(), &request.node);
        if fault == RequestFault::None {
            return Ok(Vec::new());
        }
        let Some(injected) = fault.on(node) else {
            let fate = request.fate(at, fault);
            let event = Event::FaultInjected {
                name: fired.name.clone(),
                what: if fate.contains(node.as_str()) {
                    format!("{request} {fate}")
                } else {
                    format!("{request} at {node} {fate}")
                },
                until: None,
                by: String::new(),
            };
            self.report(None, event);
            // The request waits meanwhile. After a drop, its connection is then reset.
            if let Some(time) = for_ms {
                tokio::time::sleep(Duration::from_millis(time)).await;
            }
            return Ok(Vec::new());
        };
        let by = format!("{}, at {request}", fired.name);
        let injected = FaultRequest {
            // A kill has no duration. Its node is revived below.
            for_ms: for_ms.filter(|_| injected.lasts()),
            ..FaultRequest::new(injected, &by)
        };
        let injected = self.inject_faults(&Caller::default(), injected).await?;
        match (fault, for_ms) {
            (RequestFault::Kill, Some(time)) => {
                self.revive_after(Duration::from_millis(time), node.clone())
            }
            // The proxy holds the answer of an engine, and would otherwise deliver it during the pause.
            (RequestFault::Pause, _) if matches!(at, Moment::Applied | Moment::Answered) => {
                self.resumed(node).await
            }
            _ => {}
        }
        Ok(injected.into_iter().map(|fault| fault.name).collect())
    }

    fn revive_after(&self, time: Duration, node: NodeId) {
        let host = self.host.clone();
        let end = self.net.time().schedule_end_of_fault(time);

        task::spawn(async move {
            end.due().await;
            if let Some(host) = host.upgrade() {
                // The status tells why a node cannot start. The error quotes the program, so it stays out of the log.
                let revived = host.revive(&Caller::default(), &node, false).await;
                if revived.is_err() {
                    debug!(%node, "cannot revive a node after its trigger");
                }
            }
        });
    }

    /// Waits for the end of the pause, which a kill also ends.
    async fn resumed(&self, node: &NodeId) {
        loop {
            let seen = self.events.last();
            if !self.is_paused(node) {
                return;
            }
            self.events.wait_after(seen).await;
        }
    }
}

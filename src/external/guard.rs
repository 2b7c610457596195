//! Keeps a command away from the user's servers while it runs on servers that we start.
//!
//! A file of `--env-file` often has more addresses than `--env` names. A second address of a server that we replace leads
//! to the new server too. Each other address of a database or a broker leads to a port of ours, and a connection to that
//! port stops the trial. The user may have set a variable of the shell for this very command, so that only gets a warning.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;

use tokio::io::unix::AsyncFd;
use tokio_util::sync::CancellationToken;

use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::base::task;
use crate::external::launch::Launch;
use crate::external::servers::rewriting::{NewForm, Rewrite};
use crate::external::servers::ways::Way;
use crate::external::servers::written::Written;
use crate::external::servers::{Environment, Names};
use crate::hosts::cluster::StartError;

/// No host has this name (RFC 2606).
const NOWHERE: &str = "cluster.invalid";

/// The ports of ours, each with the variables that lead to it. Nothing accepts a connection before [`Guard::check`], so
/// the kernel remembers even one that the command has closed at once.
#[derive(Default)]
pub(crate) struct Guard(Vec<(Vec<String>, Arc<AsyncFd<TcpListener>>)>);

fn is_same_server(one: &Written, other: &Written) -> bool {
    one.servers().iter().any(|it| other.servers().contains(it))
}

impl Launch {
    /// Changes the variables that a client of all `launches` gets. Those in `kept` stay as they are.
    pub(crate) fn guard(
        mut launches: Vec<&mut Launch>,
        kept: &[String],
        notify: fn(String),
    ) -> Result<Guard, StartError> {
        let named = Vec::from_iter(launches.iter().flat_map(|it| it.variables.clone()));
        if let Some(name) = kept.iter().find(|it| named.contains(it)) {
            return Err(StartError::invalid(
                format!("--env changes {name}, and --keep-env keeps it"),
                format!(
                    "to send the command to the server under test, leave out --keep-env {name}"
                ),
            ));
        }

        // The user has chosen to run the command on their own servers.
        if launches[0].servers().is_some() {
            return Ok(Guard::default());
        }

        let original = launches[0].environment.clone();
        for launch in &mut launches {
            launch.environment = original.clone();
        }

        let mut fixed = original.added.clone();
        fixed.retain(|name, _| kept.contains(name));

        let mut redirection = Redirection {
            replaced: replaced_addresses(&launches, &original),
            launches,
            original: &original,
            named,
            kept,
            notify,
            seen: Vec::new(),
            unclear: Vec::new(),
            fixed,
            guard: Guard::default(),
        };
        for way in Way::all(&original) {
            redirection.redirect(way)?;
        }
        Ok(redirection.finish())
    }
}

/// An address that `--env` names, so that a new server replaces it.
struct ReplacedAddress {
    /// The position of the launch that starts the new server.
    launch: usize,
    address: Written,
}

fn replaced_addresses(launches: &[&mut Launch], original: &Environment) -> Vec<ReplacedAddress> {
    let mut replaced = Vec::new();
    for (position, launch) in launches.iter().enumerate() {
        for names in Names::group(&launch.variables) {
            let way = Way::of(names, original);
            let addresses = way.addresses().iter().cloned();
            replaced.extend(addresses.map(|address| ReplacedAddress {
                launch: position,
                address,
            }));
        }
    }
    replaced
}

/// Decides where each address of the environment leads, one [`Way`] after the other.
struct Redirection<'a> {
    launches: Vec<&'a mut Launch>,
    original: &'a Environment,
    /// The variables of `--env`.
    named: Vec<String>,
    /// The variables of `--keep-env`.
    kept: &'a [String],
    notify: fn(String),
    replaced: Vec<ReplacedAddress>,
    /// The variables of the ways so far.
    seen: Vec<String>,
    /// The variables whose addresses may lead to anything.
    unclear: Vec<String>,
    /// The values that the command gets in place of those in the files.
    fixed: BTreeMap<String, String>,
    guard: Guard,
}

impl Redirection<'_> {
    fn redirect(&mut self, way: Way) -> Result<(), StartError> {
        let original = self.original;
        let mut names = Vec::from_iter(way.names().each().into_iter().map(str::to_owned));
        let is_chosen = self.is_chosen(&names);
        names.retain(|name| original.get(name).is_some());

        // The pairs come first, so a host that we have seen has its port in another variable.
        let is_without_port = way.is_without_port() && !self.seen.contains(&names[0]);
        self.seen.extend(names.clone());

        let is_in_file = names.iter().any(|name| original.added.contains_key(name));
        let is_unclear =
            is_in_file && !is_chosen && way.is_unclear() && !original.follows(&way, &self.named);

        let stores = self.addresses_of_stores(&way);
        if is_unclear && stores.is_empty() {
            self.unclear.extend(names.first().cloned());
        }

        let has_no_store = stores.is_empty() && !is_without_port;
        if is_chosen || has_no_store || original.follows(&way, &self.named) {
            return Ok(());
        }

        if !is_in_file {
            self.warn_of_shell(&names);
        } else if is_without_port {
            self.lead_nowhere(&names);
        } else if let Some(position) = self.common_server(&stores) {
            self.lead_to_new_server(way, stores, &names, position);
        } else {
            self.lead_to_guard(way, stores, names)?;
        }
        Ok(())
    }

    /// Whether `--env` or `--keep-env` says what becomes of these variables. In a pair, `--env` must name the port.
    fn is_chosen(&self, names: &[String]) -> bool {
        let is_named = self.named.contains(&names[names.len() - 1]);
        is_named || names.iter().any(|name| self.kept.contains(name))
    }

    /// Returns the addresses of databases, of brokers, and of the servers that we replace.
    fn addresses_of_stores(&self, way: &Way) -> Vec<Written> {
        let mut addresses = way.addresses().to_vec();
        addresses
            .retain(|address| way.leads_to_store(address) || self.server_of(address).is_some());
        addresses
    }

    /// Returns the position in `replaced` of an address of the same server. It prefers one with the same database.
    fn server_of(&self, address: &Written) -> Option<usize> {
        let all = self.replaced.iter().map(|it| &it.address).enumerate();
        let same = all.filter(|(_, replaced)| is_same_server(replaced, address));
        let best = same.min_by_key(|(_, replaced)| replaced.database != address.database);
        best.map(|(position, _)| position)
    }

    /// Returns the position in `replaced` that all `addresses` share.
    fn common_server(&self, addresses: &[Written]) -> Option<usize> {
        let mut servers = addresses.iter().map(|address| self.server_of(address));
        let first = servers.next()??;
        servers.all(|other| other == Some(first)).then_some(first)
    }

    fn warn_of_shell(&self, names: &[String]) {
        (self.notify)(format!(
            "your shell has the address of a server in {}, and the command gets it unchanged; if the command writes there, each run does. To prevent that, type: unset {}; to hide this warning, add --keep-env {}",
            names.join(" and "),
            names.join(" "),
            names[0]
        ));
    }

    fn lead_nowhere(&mut self, names: &[String]) {
        let listed = names.join(" and ");
        (self.notify)(format!(
            "{listed} names a server but no port, so we cannot see whether the command connects there; the command gets {NOWHERE} instead. To pass the value unchanged, add --keep-env {}",
            names[0]
        ));
        self.fixed.insert(listed, NOWHERE.to_owned());
    }

    /// Makes `way` a second address of the server at `position` in `replaced`.
    fn lead_to_new_server(
        &mut self,
        way: Way,
        stores: Vec<Written>,
        names: &[String],
        position: usize,
    ) {
        let main = &mut self.replaced[position];
        let second = &stores[0];
        if main.address.database.is_empty() {
            main.address.database = second.database.clone();
        }

        // Two databases of the user must not become one.
        let keeps_database =
            !second.database.is_empty() && second.database != main.address.database;

        let launch = main.launch;
        if self.launches[launch].protocol().is_sql() {
            self.warn_of_missing_database(keeps_database, names);
        }

        let rewrite = Rewrite {
            way,
            form: NewForm::UsersForm(stores),
            keeps_database,
        };
        self.launches[launch].environment.second_ways.push(rewrite);
    }

    fn warn_of_missing_database(&self, keeps_database: bool, names: &[String]) {
        let listed = names.join(" and ");
        if keeps_database {
            (self.notify)(format!(
                "{listed} leads to the new server too, but names another database; if the command uses that database, let --before create it"
            ));
        } else if names.len() == 2 && names[0] != "PGHOST" {
            (self.notify)(format!(
                "{listed} lead to the new server too; it lacks your user and your database, so let --before create them if the command needs them"
            ));
        }
    }

    fn lead_to_guard(
        &mut self,
        way: Way,
        stores: Vec<Written>,
        names: Vec<String>,
    ) -> Result<(), StartError> {
        let port = self.guard.listen(names);
        let port = port.map_err(|error| StartError::system("cannot open a port", &error))?;

        let rewrite = Rewrite {
            way,
            form: NewForm::UsersForm(stores),
            keeps_database: false,
        };
        let variables = rewrite.apply(&format!("tcp://127.0.0.1:{port}"));
        self.fixed.extend(variables);
        Ok(())
    }

    fn finish(mut self) -> Guard {
        if !self.unclear.is_empty() {
            (self.notify)(format!(
                "the command gets the addresses in {} unchanged, because we cannot tell what is behind them; if it writes there, each run does. To hide this warning, add --keep-env for each",
                self.unclear.join(", ")
            ));
        }

        self.launches[0].environment.fixed = self.fixed;
        self.guard
    }
}

impl Environment {
    /// Whether a file builds `way` from the variables `named`, so that it leads to their new server by itself.
    fn follows(&self, way: &Way, named: &[String]) -> bool {
        let is_built = |name: &&str| self.added.get(*name).is_some_and(|it| !it.is_empty());
        if !way.names().each().iter().any(is_built) {
            return false;
        }
        // No server has the port 65535 by chance, because it lies above the ports that Linux gives out.
        let mut changed = self.clone();
        changed.added = self.added_with(&self.rewritten_for(named, "tcp://127.0.0.1:65535"));
        let rebuilt = Way::of(way.names(), &changed);
        let ours = [("localhost".to_owned(), Some(u16::MAX))];
        let addresses = rebuilt.addresses();
        !addresses.is_empty() && addresses.iter().all(|it| it.servers() == ours)
    }
}

impl Guard {
    #[expect(
        deprecated,
        reason = "it is unsound only for types that do not own their descriptor"
    )]
    fn listen(&mut self, names: Vec<String>) -> std::io::Result<u16> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        self.0.push((names, Arc::new(AsyncFd::new(listener)?)));
        Ok(port)
    }

    /// Returns a token that is cancelled with `interrupted`, and at the first connection to one of the ports.
    pub(crate) fn watch(&self, interrupted: CancellationToken) -> CancellationToken {
        let stopped = interrupted.child_token();
        for (_, listener) in &self.0 {
            let (listener, stopped) = (listener.clone(), stopped.clone());
            task::spawn(async move {
                listener.readable().await.or_log("wait for a connection");
                stopped.cancel();
            });
        }
        stopped
    }

    /// Fails if a command has connected to one of the ports. Call it before any other result counts.
    pub(crate) fn check(&self) -> Result<(), StartError> {
        let is_used = |listener: &TcpListener| {
            !listener
                .accept()
                .is_err_and(|it| it.kind() == ErrorKind::WouldBlock)
        };
        let Some((names, _)) = self.0.iter().find(|(_, it)| is_used(it.get_ref())) else {
            return Ok(());
        };
        let message = format!(
            "a command tried to connect to your own server in {}; we had replaced that address of --env-file, so the connection did not reach it",
            names.join(" and ")
        );
        let hint = format!(
            "to use a new server instead, add --env {} after an --engine of that kind; or, if every run may write to your server, add --keep-env {}",
            names.join(" --env "),
            names[0]
        );
        Err(StartError::failed(ErrorCode::UsersServer, message, hint))
    }
}

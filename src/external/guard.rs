//! Keeps a command away from the user's servers, except those that the user has put behind the proxy.
//!
//! The shell and the files of `--env-file` often have more addresses than `--env` names. One rule holds for both:
//!
//! - A second address of a server that we replace leads to the new server too.
//! - Each other address of a database or a broker leads to a port of ours, and a connection to it stops the command.
//! - If a variable or the command line still names a replaced server after that, nothing runs. Its Unix socket counts
//!   too, and so does a variable with just its port.

use std::collections::BTreeMap;
use std::ffi::OsString;

use crate::base::text::join;
use crate::external::launch::Launch;
use crate::external::servers::rewriting::{NewForm, Rewrite};
use crate::external::servers::unrelated::is_unrelated;
use crate::external::servers::ways::Way;
use crate::external::servers::written::Written;
use crate::external::servers::{Environment, Guard, Names, Remedy};
use crate::hosts::cluster::StartError;

/// No host has this name (RFC 2606).
const NOWHERE: &str = "cluster.invalid";

/// Stands for a new server before it runs. No server has this port by chance, because it lies above the ports that
/// Linux gives out.
const SAMPLE_URL: &str = "tcp://127.0.0.1:65535";

/// An outer cluster may have set these, and the command always gets those of the new one.
const OWN_VARIABLES: [&str; 4] = [
    "CLUSTER_CONTROL_URL",
    "CLUSTER_NAME",
    "CLUSTER_TOKEN",
    "CLUSTER_URLS",
];

impl Launch {
    /// Changes the variables that a client of all `launches` gets. `words` are those of the user's commands.
    pub(crate) fn guard(
        mut launches: Vec<&mut Launch>,
        words: &[OsString],
        notify: fn(String),
    ) -> Result<Guard, StartError> {
        let original = launches[0].environment.clone();
        let named = Vec::from_iter(launches.iter().flat_map(|it| it.variables.clone()));
        if let Some(name) = original.kept.iter().find(|it| named.contains(it)) {
            return Err(StartError::invalid(
                format!("--env changes {name}, and --keep-env keeps it"),
                format!(
                    "to send the command to the server under test, leave out --keep-env {name}"
                ),
            ));
        }

        for launch in &mut launches {
            launch.environment = original.clone();
        }

        let mut fixed = original.added.clone();
        fixed.retain(|name, _| original.kept.contains(name));

        let mut guard = Guard::default();
        if launches[0].servers().is_some() {
            guard.remedy = Remedy::FurtherProxy;
        }

        let mut redirection = Redirection {
            replaced: replaced_addresses(&launches, &original),
            kept: kept_variables(launches[0]),
            launches,
            original: &original,
            named,
            notify,
            seen: Vec::new(),
            notices: Notices::default(),
            fixed,
            guard,
        };
        redirection.refuse_command(words)?;
        for way in Way::all(&original) {
            redirection.redirect(way)?;
        }
        redirection.finish()
    }
}

/// Returns the variables that stay as they are.
fn kept_variables(launch: &Launch) -> Vec<String> {
    let environment = &launch.environment;
    let mut kept = environment.kept.clone();
    kept.extend(OWN_VARIABLES.map(str::to_owned));

    // The user has chosen to run the command on these servers.
    if let Some(servers) = launch.servers() {
        for names in servers.bypassing_variables(&launch.variables, environment) {
            kept.extend(names.each().into_iter().map(str::to_owned));
        }
    }
    kept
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
        if launch.servers().is_some() {
            continue;
        }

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

/// The variables that the user should hear about. Each kind gets one notice, however many variables it has.
#[derive(Default)]
struct Notices {
    /// The user may have set one for this very command, for example to copy a schema from the real server.
    changed_in_shell: Vec<String>,
    without_port: Vec<String>,
    with_other_database: Vec<String>,
    without_account: Vec<String>,
    /// Their addresses may lead to anything.
    unclear: Vec<String>,
}

impl Notices {
    fn send(&self, notify: fn(String)) {
        let listed = |names: &[String]| (!names.is_empty()).then(|| names.join(", "));

        if let Some(names) = listed(&self.changed_in_shell) {
            notify(format!(
                "your shell names the replaced server in {names} too, so the command gets the new server there; to pass one of your own, add --keep-env NAME"
            ));
        }
        if let Some(names) = listed(&self.without_port) {
            notify(format!(
                "the server in {names} has no port, so we cannot see whether the command connects there; the command gets {NOWHERE} instead. To pass a value unchanged, add --keep-env NAME"
            ));
        }
        if let Some(names) = listed(&self.with_other_database) {
            notify(format!(
                "the new server lacks the database in {names}; if the command uses that database, let --before create it"
            ));
        }
        if let Some(names) = listed(&self.without_account) {
            notify(format!(
                "{names} lead to the new server too; it lacks your user and your database, so let --before create them if the command needs them"
            ));
        }
        if let Some(names) = listed(&self.unclear) {
            notify(format!(
                "the command gets the addresses in {names} unchanged, because we cannot tell what is behind them; if it writes there, it changes your data. To hide this warning, add --keep-env for each"
            ));
        }
    }
}

/// Decides where each address of the environment leads, one [`Way`] after the other.
struct Redirection<'a> {
    launches: Vec<&'a mut Launch>,
    original: &'a Environment,
    /// The variables of `--env`.
    named: Vec<String>,
    kept: Vec<String>,
    notify: fn(String),
    replaced: Vec<ReplacedAddress>,
    /// The variables of the ways so far.
    seen: Vec<String>,
    notices: Notices,
    /// The values that the command gets in place of the user's.
    fixed: BTreeMap<String, String>,
    guard: Guard,
}

impl Redirection<'_> {
    fn redirect(&mut self, way: Way) -> Result<(), StartError> {
        let original = self.original;
        let mut names = Vec::from_iter(way.names().each().into_iter().map(str::to_owned));
        let is_chosen = self.is_chosen(&names);

        // To keep one half of a pair keeps the other too.
        if names.iter().any(|name| self.kept.contains(name)) {
            self.kept.extend(names.clone());
        }

        // With only PGDATABASE, neither variable of the pair is set.
        let is_set = |name: &String| original.get(name).is_some();
        if names.iter().any(is_set) {
            names.retain(is_set);
        }

        // The pairs come first, so a host that we have seen has its port in another variable.
        let is_without_port = way.is_without_port() && !self.seen.contains(&names[0]);
        self.seen.extend(names.clone());

        // A shell has many addresses that no test uses, such as those of package mirrors, so they get no warning.
        let is_in_file = names.iter().any(|name| original.added.contains_key(name));
        let is_unclear =
            is_in_file && !is_chosen && way.is_unclear() && !original.follows(&way, &self.named);

        let stores = self.addresses_of_stores(&way);
        if is_unclear && stores.is_empty() {
            self.notices.unclear.extend(names.first().cloned());
        }

        let has_no_store = stores.is_empty() && !is_without_port;
        if is_chosen || has_no_store || original.follows(&way, &self.named) {
            return Ok(());
        }

        if is_without_port {
            self.fixed.insert(names[0].clone(), NOWHERE.to_owned());
            self.notices.without_port.extend(names);
        } else if let Some(position) = self.common_server(&stores) {
            if !is_in_file {
                self.notices.changed_in_shell.extend(names.clone());
            }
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
        let same = all.filter(|(_, replaced)| replaced.is_same_server(address));
        let best = same.min_by_key(|(_, replaced)| replaced.database != address.database);
        best.map(|(position, _)| position)
    }

    /// Returns the position in `replaced` that all `addresses` share.
    fn common_server(&self, addresses: &[Written]) -> Option<usize> {
        let mut servers = addresses.iter().map(|address| self.server_of(address));
        let first = servers.next()??;
        servers.all(|other| other == Some(first)).then_some(first)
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

    fn warn_of_missing_database(&mut self, keeps_database: bool, names: &[String]) {
        if keeps_database {
            self.notices.with_other_database.extend_from_slice(names);
        } else if names.len() == 2 && names[0] != "PGHOST" {
            self.notices.without_account.extend_from_slice(names);
        }
    }

    fn lead_to_guard(
        &mut self,
        way: Way,
        stores: Vec<Written>,
        names: Vec<String>,
    ) -> Result<(), StartError> {
        let port = self.guard.listen(way.clone(), names, stores.clone());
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

    fn finish(mut self) -> Result<Guard, StartError> {
        let environment = &mut self.launches[0].environment;
        environment.fixed = std::mem::take(&mut self.fixed);
        environment.guard = self.guard.clone();

        self.refuse_remaining_addresses()?;
        self.notices.send(self.notify);
        Ok(self.guard)
    }

    fn mentions_replaced_server(&self, text: &str) -> bool {
        let mut all = self.replaced.iter().map(|replaced| &replaced.address);
        all.any(|address| address.is_mentioned_in(text) || address.has_socket_in(text))
    }

    /// The user's shell expands `-- psql $DATABASE_URL` before we can change that variable.
    fn refuse_command(&self, words: &[OsString]) -> Result<(), StartError> {
        let mut texts = Vec::from_iter(words.iter().map(|word| word.to_string_lossy()));
        texts.push(join(&texts, " ").into());
        if !texts.iter().any(|text| self.mentions_replaced_server(text)) {
            return Ok(());
        }

        let message =
            "the command line has the address of your own server, which --env would replace";
        let hint = format!(
            "let the command expand the variable, in single quotes: sh -c '… \"${}\"'; \
            to reach your own server, put its address into another variable, and add --keep-env NAME",
            self.named[0]
        );
        Err(StartError::invalid(message.to_owned(), hint))
    }

    /// Checks the values that the command will get.
    fn refuse_remaining_addresses(&self) -> Result<(), StartError> {
        let values = self.values_of_command();
        let texts = Vec::from_iter(values.values().map(String::as_str));
        let is_port = |value: &str| {
            let mut all = self.replaced.iter();
            all.any(|replaced| replaced.address.has_port(value, &texts))
        };

        let mut names = Vec::new();
        for (name, value) in &values {
            let is_exempt = self.kept.contains(name) || is_unrelated(name, value);
            if !is_exempt && (is_port(value) || self.mentions_replaced_server(value)) {
                names.push(name.as_str());
            }
        }
        if names.is_empty() {
            return Ok(());
        }

        Err(StartError::invalid(
            format!(
                "your own server is in {}, in a form that we cannot point to the new one",
                names.join(" and ")
            ),
            format!(
                "unset {}, or write the address as a URL with host and port; or, if the value means something else or the command may write to your server, add --keep-env {}",
                names.join(" "),
                names.join(" --keep-env ")
            ),
        ))
    }

    fn values_of_command(&self) -> BTreeMap<String, String> {
        let mut replaced = Vec::new();
        for launch in &self.launches {
            let environment = &launch.environment;
            replaced.extend(environment.rewritten_for(&launch.variables, SAMPLE_URL));
        }

        // The command also inherits the variables that are not UTF-8, which an `Environment` lacks.
        let as_text = |text: OsString| text.to_string_lossy().into_owned();
        let inherited = std::env::vars_os().map(|(name, value)| (as_text(name), as_text(value)));

        let mut values = BTreeMap::from_iter(inherited);
        values.extend(self.launches[0].environment.added_with(&replaced));
        values.extend(replaced);
        values
    }
}

impl Environment {
    /// Whether a file builds `way` from the variables `named`, so that it leads to their new server by itself.
    fn follows(&self, way: &Way, named: &[String]) -> bool {
        let is_built = |name: &&str| self.added.get(*name).is_some_and(|it| !it.is_empty());
        if !way.names().each().iter().any(is_built) {
            return false;
        }

        let mut changed = self.clone();
        changed.added = self.added_with(&self.rewritten_for(named, SAMPLE_URL));
        let rebuilt = Way::of(way.names(), &changed);
        let ours = [("localhost".to_owned(), Some(u16::MAX))];
        let addresses = rebuilt.addresses();
        !addresses.is_empty() && addresses.iter().all(|it| it.servers() == ours)
    }
}

//! Makes sure at each boot that PostgreSQL asks for the password of its data directory, and accepts it.
//!
//! Stored data may have no password, or one that the user has set with `ALTER ROLE`. We cannot log in to undo that, so
//! the server stops, and single-user mode, which has no logins, does it. That is for a server on its own: with standbys,
//! their manager decides which one may write.

use super::boot::{Nodes, Side, await_step, endpoints};
use super::failure::NodeFailure;
use super::node::{Environment, NodeProcesses};
use super::recipe::{CLIENT_PORT, Client, ProcessRecipe};
use super::startup::Step;
use crate::base::shell::quote_path;
use crate::external::stores::postgres;
use crate::external::stores::postgres::access::{password_statement, scram_verifier};

/// Passes the statement as input, because other users can read arguments.
const WITH_STATEMENT: [&str; 4] = ["sh", "-c", r#"echo "$STATEMENT" | "$@" >/dev/null"#, "sh"];
/// These follow the arguments of the server, and end with a database that no user drops.
const SINGLE_USER_ARGUMENTS: [&str; 4] = [
    "--exit_on_error=on",
    "--default_transaction_read_only=off",
    "--synchronous_commit=local",
    "template1",
];

const RESTORED: &str =
    "the password of the role postgres had been changed; it is again the one in the URL";

/// Makes the PostgreSQL servers in a directory of 0.7.0 ask for the password.
pub(super) async fn close_open_servers(environment: &Environment) -> Result<(), String> {
    let Environment { spec, layout, .. } = environment;
    let is_postgres = matches!(spec.recipe.client, Some(Client::Postgres {}));
    let is_open = |position| postgres::access::has_trust_rule(&environment.directory(position));

    let Some(password) = &layout.password else {
        return Ok(());
    };
    if !is_postgres || !spec.uses_password() || !(0..layout.nodes.len()).any(is_open) {
        return Ok(());
    }

    let endpoints = endpoints(environment, Side::Private);
    let closing = postgres::access::require_password(&endpoints, password);
    let why = match tokio::time::timeout(spec.recipe.timers.start, closing).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "it did not accept a write in time".to_owned(),
    };
    Err(format!("cannot set the password of PostgreSQL: {why}"))
}

/// Sets the password of the directory again, if the servers refuse it.
pub(super) async fn restore_password(
    environment: &Environment,
    nodes: &mut Nodes<'_>,
) -> Result<(), NodeFailure> {
    let Some(password) = refused_password(environment).await else {
        return Ok(());
    };
    let server = match &environment.spec.recipe.processes[..] {
        [only] if nodes.len() == 1 && only.command[0].ends_with("postgres") => only,
        _ => return Err(explain_manual_reset(environment).into()),
    };

    // After a kill, the recovery would empty the unlogged tables.
    let node = &mut nodes[0];
    node.end(environment.spec.recipe.timers.start).await;
    set_in_single_user_mode(node, server, password).await?;
    node.start(server).await?;
    await_step(nodes, Step::Listen).await?;

    (environment.notify)(RESTORED.to_owned());
    Ok(())
}

async fn refused_password(environment: &Environment) -> Option<&str> {
    let recipe = &environment.spec.recipe;

    // The servers of a crash test have no client.
    let url = recipe.urls.get(CLIENT_PORT);
    let has_url = url.is_some_and(|url| url.starts_with("postgresql://postgres@"));
    let is_postgres = has_url || matches!(recipe.client, Some(Client::Postgres {}));

    let password = environment.layout.password.as_deref();
    let password = password.filter(|_| is_postgres)?;

    let endpoints = endpoints(environment, Side::Private);
    let asking = postgres::access::is_refused(&endpoints, password);
    let is_refused = tokio::time::timeout(recipe.timers.start, asking).await;

    (is_refused == Ok(true)).then_some(password)
}

/// The server keeps its arguments, which say where its data and its configuration are.
async fn set_in_single_user_mode(
    node: &NodeProcesses,
    server: &ProcessRecipe,
    password: &str,
) -> Result<(), NodeFailure> {
    let spec = &node.environment.spec;
    let program = spec.program(server, &server.command[0]);
    let program = program.map_err(|error| error.to_string())?;
    let statement = password_statement("postgres", &scram_verifier(password));

    let shell = WITH_STATEMENT.map(str::to_owned);
    let mut command = node.command(server, &shell, &node.directory())?;
    command.env("STATEMENT", statement);
    command.arg(program).arg("--single");
    command.args(server.command[1..].iter().map(|word| node.fill(word)));
    command.args(spec.arguments.get(&server.name).into_iter().flatten());
    command.args(SINGLE_USER_ARGUMENTS);

    node.run_to_end("postgres --single", server, command).await
}

/// With the method `trust`, [`close_open_servers`] sets the password. Until then, any local user can log in, so we
/// leave that choice to the user.
fn explain_manual_reset(environment: &Environment) -> String {
    format!(
        "the password of the role postgres was changed, so cluster cannot log in. \
        To let the next start reset it, turn off passwords until then: \
        sed -i.old 's/password$/trust/' {}/node-*/data/pg_hba.conf",
        quote_path(&environment.layout.root)
    )
}

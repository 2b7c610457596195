//! Measures the speed of a live cluster: a number of clients, each with its own connection, send
//! the next request to the leader as soon as they get a response.

use std::time::{Duration, Instant};

use crate::base::task;
use crate::base::value::{Key, Value};
use crate::client::cluster_status::leader_row;
use crate::client::control::ControlClient;
use crate::client::data::{DataClient, WriteOutcome};
use crate::model::plan::Micros;
use crate::model::wire::data::Consistency;
use crate::trials::compare::findings::Speed;

pub(crate) const CLIENTS: usize = 16;

const KEYS_PER_CLIENT: usize = 50;

/// After this time the measurement fails.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
pub(super) enum Load {
    Get,
    /// With `sends_context`, each write names the one before, and so leaves no sibling.
    Put {
        sends_context: bool,
    },
}

/// Measures reads or writes at the leader.
pub(super) async fn measure(
    control: &ControlClient,
    time: Duration,
    speed: &mut Speed,
    load: Load,
) -> Result<(), String> {
    let url = leader(control).await?;
    let started = Instant::now();
    let clients = (0..CLIENTS).map(|client| {
        let url = url.clone();
        task::spawn(async move { run_client(&url, client, started + time, load).await })
    });
    let clients: Vec<_> = clients.collect();
    let mut responses = 0;
    for client in clients {
        let latencies = client.await.map_err(|error| error.to_string())??;
        responses += latencies.len();
        speed.add(latencies);
    }
    speed.per_second = Some(responses as f64 / started.elapsed().as_secs_f64());
    Ok(())
}

async fn leader(control: &ControlClient) -> Result<String, String> {
    let status = control.status().await;
    let status = status.map_err(|_| "the cluster does not answer".to_owned())?;
    leader_row(&status)
        .map(|row| row.url.clone())
        .ok_or_else(|| "there is no leader".to_owned())
}

/// Sends requests until `end` and returns the response times.
async fn run_client(
    url: &str,
    client: usize,
    end: Instant,
    load: Load,
) -> Result<Vec<Micros>, String> {
    let data = DataClient::new(REQUEST_TIMEOUT).map_err(|error| error.to_string())?;
    let keys: Vec<Key> = (0..KEYS_PER_CLIENT)
        .map(|k| Key::new(&format!("load-{client}-{k}")))
        .collect();
    let value = Value::string("what is written to measure how fast it is");
    let (mut latencies, mut contexts) = (Vec::new(), vec![None::<String>; KEYS_PER_CLIENT]);
    loop {
        let started = Instant::now();
        if started >= end {
            return Ok(latencies);
        }
        let at = latencies.len() % KEYS_PER_CLIENT;
        let key = &keys[at];
        match load {
            Load::Put { sends_context } => match data
                .write_after(url, key, Some(&value), contexts[at].as_deref())
                .await
            {
                Ok(WriteOutcome::Applied { version, .. }) => {
                    contexts[at] = version.filter(|_| sends_context)
                }
                other => return Err(format!("a write under load was answered {other:?}")),
            },
            Load::Get => {
                let result = data.get(url, key, Consistency::Local).await;
                result.map_err(|why| format!("a read under load was answered {why:?}"))?;
            }
        }
        latencies.push(started.elapsed().as_micros() as Micros);
    }
}

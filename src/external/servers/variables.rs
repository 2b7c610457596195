//! Reads the address of a server from its variables: from one that holds all of it, or from a host and a port.

use super::address::Address;
use super::parts::{Parts, Piece, Refusal, is_ip_address};
use super::protocols::{UNKNOWN, default_port};
use super::{Environment, Names, names};
use crate::hosts::cluster::StartError;

pub(super) fn read_address(
    names: &Names,
    environment: &Environment,
) -> Result<Address, StartError> {
    let variables = |name: &str| environment.get(name);
    let address = match names {
        Names::Whole(name) => Address::parse(&read_whole(name, environment)?, &variables),
        Names::Pair { host, port } => Address::new(read_pair(host, port, environment)?, &variables),
    };

    address.map_err(|refusal| refused(Some(names), refusal))
}

/// Tells in an error where an address came from. One without `names` came from `--server`.
pub(super) fn source(names: Option<&Names>) -> String {
    match names {
        None => "the URL of --server".to_owned(),
        Some(Names::Whole(name)) => format!("the URL in {name}"),
        Some(pair) => format!("the address in {pair}"),
    }
}

pub(super) fn refused(names: Option<&Names>, refusal: Refusal) -> StartError {
    let message = format!("{} {}", source(names), refusal.problem);
    StartError::invalid(message, refusal.hint)
}

fn read_whole(name: &str, environment: &Environment) -> Result<String, StartError> {
    let Some(text) = environment.get(name) else {
        let hint = format!(
            "export {name} with the URL of your server; \
             or start one: --engine postgres --env {name}"
        );
        return Err(not_set(name, hint));
    };

    let is_only_host_or_port = !text.contains([':', '=']) || is_ip_address(&text);
    if is_only_host_or_port && let Some(partner) = names::partner(name) {
        let message = format!("the variable {name} holds only a part of an address");
        let hint = format!(
            "the command needs another host and another port, \
             so name both: --env {name} --env {partner}"
        );
        return Err(StartError::invalid(message, hint));
    }
    Ok(text)
}

fn read_pair(
    host_name: &str,
    port_name: &str,
    environment: &Environment,
) -> Result<Parts, StartError> {
    let socket_name = names::socket(host_name);
    if environment.get(&socket_name).is_some() {
        let message =
            format!("the variable {socket_name} is a second way to the server in {host_name}");
        let hint = "unset that variable, or make it empty";
        return Err(StartError::invalid(message, hint));
    }

    let Some(host) = environment.trimmed(host_name) else {
        return Err(not_set(host_name, format!("export {host_name}=localhost")));
    };

    let protocol = names::protocol(host_name);
    let default = default_port(&protocol).map(|port| port.to_string());
    let Some(port) = environment.trimmed(port_name).or(default) else {
        let hint = format!("export {port_name} with the port of your server");
        return Err(not_set(port_name, hint));
    };

    if host.contains(':') && !is_ip_address(host.trim_matches(['[', ']'])) {
        let message = format!("the variable {host_name} holds more than a host");
        let hint = format!("leave out --env {port_name}");
        return Err(StartError::invalid(message, hint));
    }

    let start = Piece::Text(format!("{protocol}://"));
    Ok(Parts {
        pieces: vec![start, Piece::Host, Piece::text(":"), Piece::Port],
        may_be_libpq: protocol == "postgres" || protocol == UNKNOWN,
        protocol,
        host,
        port: Some(port),
        ..Parts::default()
    })
}

fn not_set(name: &str, hint: String) -> StartError {
    StartError::invalid(format!("the variable {name} is not set"), hint)
}

//! Reads the address of a server from its variables: from one that holds all of it, or from a host and a port.

use std::net::IpAddr;

use super::address::{self, Address, Parts, Piece, Refusal, UNKNOWN};
use super::{Environment, Names, names};
use crate::hosts::cluster::StartError;

/// Names the place of an address, for an error.
pub(super) fn source(names: Option<&Names>) -> String {
    match names {
        None => "the URL of --server".to_owned(),
        Some(Names::Whole(name)) => format!("the URL in {name}"),
        Some(pair) => format!("the address in {pair}"),
    }
}

pub(super) fn refused(names: Option<&Names>, Refusal(what, hint): Refusal) -> StartError {
    StartError::invalid(format!("{} {what}", source(names)), hint)
}

pub(super) fn read_address(
    names: &Names,
    environment: &Environment,
) -> Result<Address, StartError> {
    let variable = |name: &str| environment.get(name);
    let parts = match names {
        Names::Whole(name) => Parts::read(&whole_address(name, environment)?),
        Names::Pair { host, port } => Ok(pair(host, port, environment)?),
    };
    let address = parts.and_then(|parts| Address::new(parts, &variable));
    address.map_err(|why| refused(Some(names), why))
}

fn not_set(name: &str, hint: String) -> StartError {
    StartError::invalid(format!("the variable {name} is not set"), hint)
}

fn whole_address(name: &str, environment: &Environment) -> Result<String, StartError> {
    let text = environment.get(name).ok_or_else(|| {
        let hint = format!("export {name} with the URL of your server; or start one: --engine postgres --env {name}");
        not_set(name, hint)
    })?;
    let is_half = !text.contains([':', '=']) || text.parse::<IpAddr>().is_ok();
    match names::partner(name).filter(|_| is_half) {
        Some(partner) => Err(StartError::invalid(
            format!("the variable {name} holds only a part of an address"),
            format!(
                "the command needs another host and another port, so name both: --env {name} --env {partner}"
            ),
        )),
        None => Ok(text),
    }
}

fn pair(host: &str, port: &str, environment: &Environment) -> Result<Parts, StartError> {
    let value = |name: &str| environment.get(name).map(|it| it.trim().to_owned());
    let (protocol, socket) = (names::protocol(host), names::socket(host));
    if value(&socket).is_some() {
        let message = format!("the variable {socket} is a second way to the server in {host}");
        return Err(StartError::invalid(
            message,
            "unset that variable, or make it empty",
        ));
    }
    let address = value(host).ok_or_else(|| not_set(host, format!("export {host}=localhost")))?;
    let usual = address::default_port(&protocol).map(|port| port.to_string());
    let number = value(port).or(usual);
    let number = number
        .ok_or_else(|| not_set(port, format!("export {port} with the port of your server")))?;
    if address.contains(':') && address.trim_matches(['[', ']']).parse::<IpAddr>().is_err() {
        let message = format!("the variable {host} holds more than a host");
        return Err(StartError::invalid(
            message,
            format!("leave out --env {port}"),
        ));
    }
    let text = |text: &str| Piece::Text(text.to_owned());
    Ok(Parts {
        pieces: vec![
            text(&protocol),
            text("://"),
            Piece::Host,
            text(":"),
            Piece::Port,
        ],
        may_be_libpq: protocol == "postgres" || protocol == UNKNOWN,
        protocol,
        host: address,
        port: Some(number),
        ..Parts::default()
    })
}

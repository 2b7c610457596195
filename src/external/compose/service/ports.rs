//! Reads `ports` and `expose`. Each item first gets the short spelling, `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`.

use anyhow::{Result, anyhow, bail};
use serde_json::Value;

use super::Port;
use super::values::{items, scalar, text};
use crate::external::compose::keys::Level;
use crate::external::compose::{Project, scalars};

pub(super) fn read(entry: &Value, project: &mut Project) -> Result<Vec<Port>> {
    let mut ports = Vec::new();

    for item in items(&entry["ports"]).iter().chain(items(&entry["expose"])) {
        project.check_keys(item, Level::Port)?;
        let short = short_spelling(item)?;
        ports.extend(parse(&short, project)?);
    }
    Ok(ports)
}

/// Returns a text that is equal for all spellings of one item, or `None` if the item has a mistake.
pub(in crate::external::compose) fn port_identity(item: &Value) -> Option<String> {
    let short = short_spelling(item).ok()?;
    let (mapping, protocol) = short.split_once('/').unwrap_or((&short, "tcp"));

    let mut fields = mapping.rsplitn(3, ':');
    let target = fields.next()?;
    let published = fields.next().unwrap_or_default();
    let address = fields.next().unwrap_or("0.0.0.0").trim_matches(['[', ']']);

    Some(format!("{address}:{published}:{target}/{protocol}").to_lowercase())
}

fn short_spelling(item: &Value) -> Result<String> {
    if !item.is_object() {
        return scalar(item, "ports");
    }

    let address = match text(item, "host_ip")? {
        Some(address) => format!("{address}:"),
        None => String::new(),
    };
    let published = text(item, "published")?.unwrap_or_default();
    let Some(target) = text(item, "target")? else {
        bail!("an entry of `ports` has no `target`; write it as \"4001:4000\"");
    };
    let protocol = text(item, "protocol")?.unwrap_or("tcp".to_owned());

    Ok(format!("{address}{published}:{target}/{protocol}"))
}

/// Returns `None` for a port of another protocol than TCP.
fn parse(short: &str, project: &mut Project) -> Result<Option<Port>> {
    let (mapping, protocol) = short.split_once('/').unwrap_or((short, "tcp"));
    if !protocol.eq_ignore_ascii_case("tcp") {
        project.ignored.insert(format!("port {short}"));
        return Ok(None);
    }

    // The fields are read from the right, because an IPv6 address has colons too.
    let mut fields = mapping.rsplitn(3, ':');
    let target = number(fields.next().unwrap_or_default(), short)?;

    // Any port of a published range will do.
    let range = fields.next().unwrap_or_default();
    let published = match range.split('-').next() {
        None | Some("" | "0") => None,
        Some(first) => Some(number(first, short)?),
    };

    if let Some(address) = fields.next()
        && address != "127.0.0.1"
    {
        project
            .ignored
            .insert(format!("the address {address} in ports"));
    }
    Ok(Some(Port { target, published }))
}

/// `field` is a part of `short`, which the error shows.
fn number(field: &str, short: &str) -> Result<u16> {
    scalars::whole_number(field).ok_or_else(|| {
        anyhow!(
            "cannot use the port {short:?}: a port is one number, up to 65535; \
            write it as \"4001:4000\""
        )
    })
}

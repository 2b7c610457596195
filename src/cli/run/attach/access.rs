//! How to reach an etcd cluster: the flags and variables of etcdctl.

use std::io::{self, BufRead, IsTerminal, Read};
use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args, ValueHint};
use crossterm::terminal;
use serde::{Deserialize, Serialize};

use crate::base::error_code::ErrorCode;
use crate::cli::shared::CliError;
use crate::cli::shared::report::INTERRUPTED;
use crate::external::stores::etcd::{self, Credentials, Remote, Tls};

const MAX_PASSWORD_BYTES: u64 = 4096;

// No `Debug`, and no values of variables in `--help`: both would print the password.
#[derive(Args, Clone, Serialize, Deserialize)]
pub(super) struct Access {
    /// Comma-separated client endpoints of the members
    #[arg(
        long,
        value_name = "URL",
        value_delimiter = ',',
        env = "ETCDCTL_ENDPOINTS",
        hide_env_values = true
    )]
    endpoints: Vec<String>,
    /// Verify server certificates with this CA bundle [default: the system's CA certificates]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, env = "ETCDCTL_CACERT", hide_env_values = true)]
    cacert: Option<PathBuf>,
    /// Client certificate
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "key", env = "ETCDCTL_CERT", hide_env_values = true)]
    cert: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "cert", allow_hyphen_values = true, env = "ETCDCTL_KEY", hide_env_values = true)]
    key: Option<PathBuf>,
    /// User name for authentication; prompts for the password if none is supplied
    #[arg(
        long,
        value_name = "NAME[:PASSWORD]",
        env = "ETCDCTL_USER",
        hide_env_values = true
    )]
    user: Option<String>,
    /// Password for authentication; if set, the entire value of --user is the user name
    #[arg(
        long,
        requires = "user",
        allow_hyphen_values = true,
        env = "ETCDCTL_PASSWORD",
        hide_env_values = true
    )]
    password: Option<String>,
    /// Skip server certificate verification
    #[arg(
        long,
        value_name = "BOOL",
        env = "ETCDCTL_INSECURE_SKIP_TLS_VERIFY",
        hide_possible_values = true
    )]
    #[arg(action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), default_value_t = false)]
    insecure_skip_tls_verify: bool,
    /// Set to false to use TLS for endpoints without a scheme, even if no other TLS flag is set
    #[arg(
        long,
        value_name = "BOOL",
        env = "ETCDCTL_INSECURE_TRANSPORT",
        hide_possible_values = true
    )]
    #[arg(action = ArgAction::Set, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    #[arg(value_parser = BoolishValueParser::new(), default_value_t = true)]
    insecure_transport: bool,
}

impl Access {
    /// Checks the endpoints, and separates the password from the user or asks for it.
    pub(super) fn completed(mut self) -> Result<Access, CliError> {
        self.endpoints
            .retain(|endpoint| !endpoint.trim().is_empty());
        if self.endpoints.is_empty() {
            return Err(CliError::usage("no endpoint is given")
                .hint("add --endpoints HOST:2379, or set ETCDCTL_ENDPOINTS"));
        }
        for endpoint in &self.endpoints {
            etcd::url_of(endpoint, false).map_err(CliError::usage)?;
        }
        if let (Some(user), None) = (&self.user, &self.password) {
            let (name, password) = match user.split_once(':') {
                Some((name, password)) => (name.to_owned(), password.to_owned()),
                None => (user.clone(), ask_password()?),
            };
            (self.user, self.password) = (Some(name), Some(password));
        }
        Ok(self)
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.cacert, &self.cert, &self.key].into_iter().flatten()
    }

    pub(super) async fn connect(self) -> Result<Remote, CliError> {
        let tls = Tls {
            cacert: self.cacert.as_deref(),
            cert_and_key: self.cert.as_deref().zip(self.key.as_deref()),
            skip_verify: self.insecure_skip_tls_verify,
            by_default: !self.insecure_transport,
        };
        let credentials = self
            .user
            .zip(self.password)
            .map(|(user, password)| Credentials { user, password });
        let remote = etcd::remote(&self.endpoints, &tls, credentials).await;
        remote.map_err(|why| CliError::new(ErrorCode::BootFailed, why))
    }
}

fn ask_password() -> Result<String, CliError> {
    let input = io::stdin().lock().take(MAX_PASSWORD_BYTES);
    let line = if io::stdin().is_terminal() {
        prompt(input)
    } else {
        input.lines().next().unwrap_or(Ok(String::new()))
    };
    match line {
        Ok(line) if line.is_empty() => Err(CliError::usage("--user has no password")
            .hint("type it, pipe it in, or set ETCDCTL_PASSWORD")),
        Ok(line) => Ok(line),
        Err(error) if error.kind() == io::ErrorKind::Interrupted => {
            Err(CliError::silent(INTERRUPTED))
        }
        Err(error) => Err(CliError::system("cannot read the password", &error)),
    }
}

/// Reads a line that the terminal does not show.
fn prompt(input: impl BufRead) -> io::Result<String> {
    terminal::enable_raw_mode()?;
    eprint!("Password: ");
    let line = typed_line(input);
    terminal::disable_raw_mode()?;
    eprintln!();
    line
}

fn typed_line(input: impl BufRead) -> io::Result<String> {
    const CTRL_C: u8 = 3;
    const CTRL_D: u8 = 4;
    const BACKSPACE: u8 = 8;
    const CTRL_U: u8 = 21;
    const DELETE: u8 = 127;
    let continues_character = |byte: u8| byte & 0xc0 == 0x80;
    let mut line = Vec::new();
    for byte in input.bytes() {
        match byte? {
            b'\r' | b'\n' | CTRL_D => break,
            CTRL_C => return Err(io::ErrorKind::Interrupted.into()),
            CTRL_U => line.clear(),
            BACKSPACE | DELETE => while line.pop().is_some_and(continues_character) {},
            byte => line.push(byte),
        }
    }
    String::from_utf8(line).map_err(io::Error::other)
}

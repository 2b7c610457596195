//! Calls to the JSON gateway of one member, with the token of a user.
//!
//! A connection logs in only when etcd asks for a token. So the same code serves a cluster without authentication, the
//! first call, and a token that has expired.

use std::error::Error;
use std::time::{Duration, Instant};
use std::{io, iter};

use bytes::Bytes;
use http::{HeaderValue, Request, StatusCode, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};

use super::failure::{Failure, Refusal};
use super::json::{ListedMember, MemberList, Status, Token};
use crate::base::sync::Mutex;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Most callers give up earlier.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const MAX_ANSWER_BYTES: usize = 32 << 20;
/// etcd hashes each password that it gets, so probes must not repeat a wrong one at their own pace.
const WRONG_PASSWORD_PAUSE: Duration = Duration::from_secs(5);

pub(super) type Http = Client<HttpsConnector<HttpConnector>, Full<Bytes>>;

/// The client follows no redirect, and repeats a request only if it has written none of its bytes.
pub(super) fn http(tls: rustls::ClientConfig) -> Http {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));

    Client::builder(TokioExecutor::new())
        .pool_timer(TokioTimer::new())
        .pool_idle_timeout(IDLE_TIMEOUT)
        .build(HttpsConnector::from((tcp, tls)))
}

/// Has no `Debug`, so that no message can print the password.
#[derive(Clone)]
pub(crate) struct Credentials {
    pub(crate) user: String,
    pub(crate) password: String,
}

pub(super) struct Call {
    path: &'static str,
    body: Bytes,
    needs_leader: bool,
    max_bytes: usize,
}

impl Call {
    pub(super) fn new(path: &'static str, body: Json) -> Call {
        Call {
            path,
            body: body.to_string().into(),
            needs_leader: false,
            max_bytes: MAX_ANSWER_BYTES,
        }
    }

    /// Makes a member without a leader refuse at once. It would otherwise time out, with an unknown outcome.
    pub(super) fn needs_leader(self) -> Call {
        Call {
            needs_leader: true,
            ..self
        }
    }

    pub(super) fn max_bytes(self, max_bytes: usize) -> Call {
        Call { max_bytes, ..self }
    }
}

pub(super) struct Connection {
    pub(super) url: String,
    http: Http,
    credentials: Option<Credentials>,
    token: Mutex<Option<HeaderValue>>,
    /// Locked during a login.
    login: tokio::sync::Mutex<Option<WrongPassword>>,
}

/// The latest refusal of the password.
struct WrongPassword {
    at: Instant,
    failure: Failure,
}

impl Connection {
    pub(super) fn new(url: String, http: Http, credentials: Option<Credentials>) -> Connection {
        Connection {
            url,
            http,
            credentials,
            token: Mutex::default(),
            login: tokio::sync::Mutex::default(),
        }
    }

    pub(super) async fn status(&self) -> Result<Status, Failure> {
        self.call(Call::new("maintenance/status", json!({}))).await
    }

    /// The member answers from its own state.
    pub(super) async fn members(&self) -> Result<Vec<ListedMember>, Failure> {
        let list: MemberList = self
            .call(Call::new("cluster/member/list", json!({})))
            .await?;
        Ok(list.members)
    }

    pub(super) async fn call<T: DeserializeOwned>(&self, call: Call) -> Result<T, Failure> {
        let body = within(CALL_TIMEOUT, Box::pin(self.send_as_user(&call))).await?;
        parse(&body)
    }

    /// Sends `call` again only after etcd has refused its token, which proves that the first one had no effect.
    async fn send_as_user(&self, call: &Call) -> Result<Bytes, Failure> {
        let token = self.token.lock().clone();
        match self.send(call, token.clone()).await {
            Err(Failure::Refused(Refusal::NeedsToken, _)) => {
                self.send(call, self.renew(token).await?).await
            }
            answer => answer,
        }
    }

    /// Returns a token other than `refused`, or none if authentication is off.
    async fn renew(&self, refused: Option<HeaderValue>) -> Result<Option<HeaderValue>, Failure> {
        let Some(credentials) = &self.credentials else {
            let why = "etcd requires a user; attach with --user NAME";
            return Err(Failure::Refused(Refusal::NeedsToken, why.to_owned()));
        };

        // Another call may have logged in while this one waited for the lock.
        let mut wrong_password = self.login.lock().await;
        let current = self.token.lock().clone();
        if current != refused {
            return Ok(current);
        }

        if let Some(WrongPassword { at, failure }) = &*wrong_password
            && at.elapsed() < WRONG_PASSWORD_PAUSE
        {
            return Err(failure.clone());
        }

        let token = match self.log_in(credentials).await {
            Ok(token) => Some(token),
            Err(Failure::Refused(Refusal::AuthDisabled, _)) => None,
            Err(failure @ Failure::Refused(Refusal::WrongPassword, _)) => {
                *wrong_password = Some(WrongPassword {
                    at: Instant::now(),
                    failure: failure.clone(),
                });
                return Err(failure);
            }
            Err(failure) => return Err(failed_login(&failure, &credentials.password)),
        };
        self.token.lock().clone_from(&token);
        Ok(token)
    }

    async fn log_in(&self, credentials: &Credentials) -> Result<HeaderValue, Failure> {
        let body = json!({ "name": credentials.user, "password": credentials.password });
        let call = Call::new("auth/authenticate", body).needs_leader();
        let Token { token } = parse(&self.send(&call, None).await?)?;

        let mut token = HeaderValue::try_from(token).map_err(|_| not_etcd())?;
        token.set_sensitive(true);
        Ok(token)
    }

    async fn send(&self, call: &Call, token: Option<HeaderValue>) -> Result<Bytes, Failure> {
        let request = self.request(call, token)?;
        let response = self.http.request(request).await.map_err(no_response)?;
        let status = response.status();

        let limited = Limited::new(response.into_body(), call.max_bytes);
        let body = match limited.collect().await {
            Ok(body) => body.to_bytes(),
            Err(error) if error.is::<LengthLimitError>() => {
                return Err(Failure::LargeAnswer(call.max_bytes));
            }
            Err(_) => {
                let why = "the connection broke during the answer";
                return Err(Failure::Unknown(why.to_owned()));
            }
        };

        if status != StatusCode::OK {
            return Err(Failure::of_answer(status, &body));
        }
        Ok(body)
    }

    fn request(
        &self,
        call: &Call,
        token: Option<HeaderValue>,
    ) -> Result<Request<Full<Bytes>>, Failure> {
        let mut request = Request::post(format!("{}/v3/{}", self.url, call.path))
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::ACCEPT, "application/json");
        if call.needs_leader {
            request = request.header("grpc-metadata-hasleader", "true");
        }
        if let Some(token) = token {
            request = request.header(header::AUTHORIZATION, token);
        }

        request
            .body(Full::new(call.body.clone()))
            .map_err(|error| Failure::NotSent(error.to_string()))
    }
}

/// Leaves out a reason that quotes the password.
fn failed_login(failure: &Failure, password: &str) -> Failure {
    let mut why = failure.to_string();
    if !password.is_empty() && why.contains(password) {
        why = "it answered with an error".to_owned();
    }
    Failure::NotSent(format!("cannot log in: {why}"))
}

pub(super) async fn within<T>(
    timeout: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let late = |_| Failure::Unknown("no answer came in time".to_owned());
    tokio::time::timeout(timeout, work).await.map_err(late)?
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(body).map_err(|_| not_etcd())
}

pub(super) fn not_etcd() -> Failure {
    Failure::Unknown("its answer is not the JSON of etcd".to_owned())
}

/// Only a failure to connect proves that the request has not left.
fn no_response(error: legacy::Error) -> Failure {
    let cause = iter::successors(error.source(), |&cause| cause.source())
        .last()
        .unwrap_or(&error);

    if !error.is_connect() {
        return Failure::Unknown(format!(
            "the connection broke before an answer came ({cause})"
        ));
    }
    match cause.downcast_ref().map(io::Error::kind) {
        Some(io::ErrorKind::ConnectionRefused) => Failure::ConnectionRefused,
        _ => Failure::NotSent(format!("cannot connect ({cause})")),
    }
}

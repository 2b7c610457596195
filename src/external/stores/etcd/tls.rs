//! TLS as etcdctl's flags describe it.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use hyper_rustls::ConfigBuilderExt;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{self, WebPkiSupportedAlgorithms, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

const MAX_PEM_BYTES: u64 = 4 << 20;

pub(crate) struct Tls<'a> {
    /// `None` for the authorities of the system.
    pub(crate) cacert: Option<&'a Path>,
    pub(crate) cert_and_key: Option<(&'a Path, &'a Path)>,
    pub(crate) skip_verify: bool,
    /// Whether endpoints without a scheme use TLS even without the other fields.
    pub(crate) by_default: bool,
}

#[allow(
    deprecated,
    reason = "ring lacks post-quantum key exchange, which etcd does not require"
)]
fn provider() -> Arc<crypto::CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn builder() -> rustls::ConfigBuilder<ClientConfig, rustls::WantsVerifier> {
    ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports TLS 1.2 and 1.3")
}

/// Returns a configuration that trusts no server, for endpoints without TLS.
pub(super) fn unused() -> ClientConfig {
    builder()
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth()
}

impl Tls<'_> {
    pub(super) fn is_given(&self) -> bool {
        self.cacert.is_some() || self.cert_and_key.is_some() || self.skip_verify || self.by_default
    }

    pub(super) fn config(&self) -> Result<ClientConfig, String> {
        let custom = |verifier: Verifier| {
            builder()
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(verifier))
        };

        let builder = match self.cacert {
            _ if self.skip_verify => custom(Verifier::Any),
            Some(path) => custom(Verifier::trusting(path)?),
            None => builder().with_native_roots().map_err(
                |_| "this system lists no certificate authorities; name one with --cacert FILE",
            )?,
        };

        Ok(match self.cert_and_key {
            Some((cert, key)) => builder.with_client_cert_resolver(Arc::new(identity(cert, key)?)),
            None => builder.with_no_client_auth(),
        })
    }
}

/// Errors leave out the parser's message, which may quote the key.
fn identity(cert: &Path, key: &Path) -> Result<SingleCertAndKey, String> {
    let parsed = PrivateKeyDer::from_pem_slice(&read("--key", key)?).ok();
    let signer = parsed.and_then(|der| ring::sign::any_supported_type(&der).ok());
    let signer = signer.ok_or(
        "--key needs an unencrypted private key in PEM: \
         RSA of 2048 to 4096 bits, P-256, P-384 or Ed25519",
    )?;
    let pair = CertifiedKey::new(certificates("--cert", cert)?, signer);

    // Other errors mean only that rustls cannot read the certificate. etcd also accepts those of X.509 version 1.
    if let Err(Error::InconsistentKeys(rustls::InconsistentKeys::KeyMismatch)) = pair.keys_match() {
        return Err(format!(
            "--key {} is not the key of --cert {}",
            key.display(),
            cert.display()
        ));
    }
    Ok(pair.into())
}

fn certificates(flag: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(flag, path)?).collect();
    all.ok()
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("{flag} {} holds no certificate in PEM", path.display()))
}

fn read(flag: &str, path: &Path) -> Result<Vec<u8>, String> {
    if path.to_string_lossy().contains("-----BEGIN") {
        return Err(format!("{flag} takes the path of a file, not its content"));
    }

    let mut pem = Vec::new();
    let size = File::open(path)
        .and_then(|file| file.take(MAX_PEM_BYTES + 1).read_to_end(&mut pem))
        .map_err(|error| format!("cannot read {flag} {}: {error}", path.display()))?;

    if size as u64 > MAX_PEM_BYTES {
        return Err(format!(
            "{flag} {} has more than {MAX_PEM_BYTES} bytes",
            path.display()
        ));
    }
    Ok(pem)
}

#[derive(Debug)]
enum Verifier {
    /// Accepts each certificate, as `--insecure-skip-tls-verify` asks.
    Any,
    /// The usual checks, and the certificates of `--cacert`.
    Trusted(Arc<WebPkiServerVerifier>, Vec<CertificateDer<'static>>),
}

impl Verifier {
    fn trusting(path: &Path) -> Result<Verifier, String> {
        let trusted = certificates("--cacert", path)?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.clone());
        let usual = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider())
            .build()
            .map_err(|_| format!("--cacert {} holds no valid certificate", path.display()))?;
        Ok(Verifier::Trusted(usual, trusted))
    }
}

fn algorithms() -> WebPkiSupportedAlgorithms {
    provider().signature_verification_algorithms
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        cert: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Verifier::Trusted(usual, trusted) = self else {
            return Ok(ServerCertVerified::assertion());
        };
        match usual.verify_server_cert(cert, chain, name, ocsp, now) {
            // `openssl req -x509` marks a self-signed certificate as an authority. Like etcdctl, accept it from a
            // server if `--cacert` holds that very certificate. The check of its dates comes before this error.
            Err(Error::InvalidCertificate(CertificateError::Other(why)))
                if why.to_string() == "CaUsedAsEndEntity" && trusted.contains(cert) =>
            {
                rustls::client::verify_server_name(&ParsedCertificate::try_from(cert)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, cert, signature, &algorithms())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, cert, signature, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

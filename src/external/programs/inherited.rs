//! Decides which variables of the user's shell reach a service or a build.
//!
//! Docker passes on none of them. Here the machine's tools stand in for an image, and some of them need a variable to
//! start. A service gets only those, by their exact names, because a prefix such as `CARGO_` also covers tokens. A build
//! also gets the settings of the package managers and of the network, without their credentials.

use std::path::Path;

use tokio::process::Command;

use super::home;
use crate::base::secrets::is_secret_variable;

const SYSTEM: &str = "DYLD_FALLBACK_LIBRARY_PATH DYLD_LIBRARY_PATH LD_LIBRARY_PATH LOGNAME NIX_LD NIX_LD_LIBRARY_PATH \
    PATH TERM TMPDIR TZ TZDIR USER";
const LOCALE: &str = "LANG LANGUAGE LC_ALL LC_COLLATE LC_CTYPE LC_MESSAGES LC_MONETARY LC_NUMERIC LC_TIME \
    LOCALE_ARCHIVE LOCPATH";
/// Those of [`home`] count too.
const TOOLCHAINS: &str = "ASDF_DIR BUN_INSTALL CC CLASSPATH CONDA_PREFIX CPATH CXX DEVELOPER_DIR DOTNET_ROOT ERL_LIBS \
    GEM_HOME GEM_PATH GOFLAGS GOMODCACHE GOROOT GOTOOLCHAIN GRADLE_USER_HOME JAVA_HOME LIBRARY_PATH M2_HOME MAVEN_HOME \
    MIX_HOME NODE_PATH PERL5LIB PKG_CONFIG_PATH PYENV_VERSION PYTHONDONTWRITEBYTECODE PYTHONHOME PYTHONPATH \
    RBENV_VERSION RUBYLIB RUSTUP_TOOLCHAIN SDKROOT VIRTUAL_ENV";
/// These name the authorities that the machine trusts.
const CERTIFICATES: &str = "CURL_CA_BUNDLE GIT_SSL_CAINFO NIX_SSL_CERT_FILE NODE_EXTRA_CA_CERTS PIP_CERT \
    REQUESTS_CA_BUNDLE SSL_CERT_DIR SSL_CERT_FILE";
/// This program enters the namespaces of a service, and may be the service itself.
const OWN: &str = "CLUSTER_LOG CLUSTER_PORTABLE";

/// How the names of the further variables of a build begin.
const BUILD_PREFIXES: &str = "ASDF_ CARGO_ COREPACK_ DOTNET_ GOINSECURE GONO GOPRIVATE GOPROXY GOROOT GOSUMDB \
    GOTOOLCHAIN JAVA_HOME LANG LC_ LD_LIBRARY_PATH MISE_ NIX_ NPM_CONFIG_ NVM_ PIP_ PYENV_ RBENV_ RUSTUP_ UV_ VOLTA_ YARN_";
const PROXIES: &str = "ALL_PROXY FTP_PROXY HTTPS_PROXY HTTP_PROXY NO_PROXY";
const CREDENTIAL_WORDS: &str = "AUTH CREDENTIAL PASSPHRASE PASSWORD SECRET TOKEN";

/// What may inherit variables of the user's shell.
#[derive(Clone, Copy)]
pub(crate) enum Heir {
    Service,
    /// Its packages go into the image, so it must not find those of the user.
    IsolatedBuild,
    UnisolatedBuild,
}

impl Heir {
    /// Removes each variable of the shell that this heir does not get. Call it before `command` gets its own.
    pub(crate) fn withhold_others(self, command: &mut Command) {
        // A supervisor gets only the changes of a command, and `env_clear` is not among those.
        for (name, value) in std::env::vars_os() {
            if !self.inherits(&name.to_string_lossy(), value.as_ref()) {
                command.env_remove(name);
            }
        }
    }

    fn inherits(self, name: &str, value: &Path) -> bool {
        match self {
            Heir::Service => is_needed_to_start(name),
            Heir::IsolatedBuild => is_build_setting(name, value),
            Heir::UnisolatedBuild => is_needed_to_start(name) || is_build_setting(name, value),
        }
    }
}

fn is_listed(name: &str, list: &str) -> bool {
    list.split_whitespace().any(|listed| listed == name)
}

fn is_needed_to_start(name: &str) -> bool {
    let lists = [SYSTEM, LOCALE, TOOLCHAINS, CERTIFICATES, OWN];
    let is_of_version_manager = name.starts_with("ASDF_") || name.starts_with("MISE_");
    let selects_version = is_of_version_manager && name.ends_with("_VERSION");

    lists.iter().any(|list| is_listed(name, list)) || home::is_tool_place(name) || selects_version
}

fn is_build_setting(name: &str, value: &Path) -> bool {
    let name = name.to_uppercase();
    let mut credential_words = CREDENTIAL_WORDS.split_whitespace();
    if is_secret_variable(&name) || credential_words.any(|word| name.contains(word)) {
        return false;
    }

    let mut prefixes = BUILD_PREFIXES.split_whitespace();
    let is_of_tool = prefixes.any(|prefix| name.starts_with(prefix));

    // Such a variable may also hold a certificate itself, with its private key.
    let certificate_words = ["CERT", "CA_BUNDLE", "CAINFO"];
    let names_certificates =
        certificate_words.iter().any(|word| name.contains(word)) && value.exists();

    is_of_tool || names_certificates || is_listed(&name, PROXIES) || is_listed(&name, CERTIFICATES)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inherited(heir: Heir, names: &str) -> String {
        let mut names = Vec::from_iter(names.split_whitespace());
        names.retain(|name| heir.inherits(name, "no path".as_ref()));
        names.join(" ")
    }

    #[test]
    fn secret_with_the_prefix_of_a_tool_reaches_nothing() {
        let secrets = "AWS_SECRET_ACCESS_KEY CARGO_REGISTRY_TOKEN COREPACK_NPM_PASSWORD DATABASE_URL LC_SECRET \
            MISE_GITHUB_TOKEN NPM_TOKEN npm_config__authToken SSH_AUTH_SOCK TLS_CERT UV_PUBLISH_TOKEN YARN_NPM_AUTH_IDENT";

        for heir in [Heir::Service, Heir::IsolatedBuild, Heir::UnisolatedBuild] {
            assert_eq!(inherited(heir, secrets), "");
        }
    }

    #[test]
    fn only_a_build_gets_mirrors_and_proxies() {
        let mirrors = "GOPROXY https_proxy npm_config_registry PIP_INDEX_URL";
        let tools = "ASDF_PYTHON_VERSION CARGO_HOME JAVA_HOME LANG PATH";
        let all = format!("{mirrors} {tools}");

        assert_eq!(inherited(Heir::Service, &all), tools);
        assert_eq!(inherited(Heir::IsolatedBuild, mirrors), mirrors);
        assert_eq!(inherited(Heir::UnisolatedBuild, &all), all);
    }
}

//! The flags that open a cluster to other web pages and other users.

use clap::Args;

use crate::hosts::cluster::access::AccessRules;
use crate::hosts::cluster::origin::AllowedOrigin;

#[derive(Args)]
pub(crate) struct AccessArgs {
    /// Also serve web pages of this origin, such as `https://example.org`, and requests to its host name
    ///
    /// By default, the nodes serve only pages on localhost. '*' admits every site. null admits local files, but also
    /// every site that uses a sandboxed frame. Repeat the option for several origins.
    #[arg(long, value_name = "ORIGIN", value_delimiter = ',')]
    allow_origin: Vec<AllowedOrigin>,
    /// Also serve the other users of this machine
    #[arg(long)]
    allow_other_users: bool,
}

impl AccessArgs {
    pub(crate) fn rules(&self) -> AccessRules {
        AccessRules {
            origins: self.allow_origin.clone(),
            allows_other_users: self.allow_other_users,
            own_names: Vec::new(),
        }
    }
}

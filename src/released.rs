//! The paths under which earlier versions released their modules. Other people's code uses them, so they stay.
//!
//! `lib.rs` exports them at the root. Our own code names each module by its folder, and `tests/offline/architecture.rs` checks
//! that.

#[doc(hidden)]
pub use crate::{
    base::{event, mutants, rng, server, task, text, types, value},
    model::{faults, host, plan, wire},
    replica::{disk as storage, driver, kv as store, protocol},
};
#[cfg(not(feature = "simulator-only"))]
#[doc(hidden)]
pub use crate::{
    front::views,
    trials::{chaos, compare, harness, scenario},
};

#[doc(hidden)]
pub mod recording {
    #[cfg(not(feature = "simulator-only"))]
    pub use crate::front::page;
    pub use crate::model::recording::*;
}

#[cfg(not(feature = "simulator-only"))]
#[doc(hidden)]
pub mod registry {
    pub use crate::client::registry::*;
}

#[cfg(not(feature = "simulator-only"))]
#[doc(hidden)]
pub mod runtime {
    pub use crate::hosts::cluster::{
        BootError, ClusterOptions, NodeHost, StepObserver, StepRecord, access, acknowledged, boot,
        clock, descriptors, events, loss_causes, net, observer, sockets,
    };
    pub use crate::hosts::tasks::{
        Cluster, NodeContext, NodeSetup, RunningNode, cluster, http, layout, node_task, pause,
        setup, transport, view,
    };
}

#[cfg(not(feature = "simulator-only"))]
#[doc(hidden)]
pub mod postgres {
    pub use crate::external::stores::postgres::protocol::{session::Session, statement::Statement};
}

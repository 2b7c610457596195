//! Turns the user's arguments back into the commands that hints and reports suggest.

pub(crate) use crate::base::shell::CommandLine;
pub(crate) use crate::base::text::{format_duration, name_of};
use crate::cli::shared::GlobalArgs;
use crate::model::faults::fault_text;
use crate::model::wire::faults::ActiveFault;

impl CommandLine {
    /// Begins a command for the running cluster that `global` selects.
    pub(crate) fn for_cluster(global: &GlobalArgs, name: &str) -> CommandLine {
        CommandLine::new(name).in_cluster(global.cluster_name())
    }
}

impl GlobalArgs {
    /// Formats a command for the cluster that the user selected.
    pub(crate) fn format(&self, command: CommandLine) -> String {
        command.in_cluster(self.cluster_name()).to_string()
    }
}

/// Builds the commands that heal these faults anew, for the cluster that `global` selects.
pub(crate) fn add_cluster_name(faults: &mut [ActiveFault], global: &GlobalArgs) {
    for active in faults {
        active.undo = fault_text::heal_command(global.cluster_name(), &active.fault, &active.name);
    }
}

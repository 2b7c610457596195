//! `compose rm` and `compose down`: carries out a plan that removes containers and volumes.
//!
//! These commands take only names from the file, so they also work for a project that cannot start.

use std::io::{self, IsTerminal};

use super::boot::Setup;
use super::project::{Project, RunningProject};
use super::{Down, Rm};
use crate::base::debug_log::OrLog;
use crate::base::error_code::ErrorCode;
use crate::base::text::join;
use crate::cli::docker::Grace;
use crate::cli::run::down;
use crate::cli::shared::{CliError, out, target};
use crate::external::compose::plan::{Action, Command, Names, Plan};
use crate::external::compose::{self, Mounts, Remains, State};
use crate::external::processes::EngineSpec;
use crate::model::wire::programs::Networking;
use crate::model::wire::services::ReplacementKind;

impl Project {
    pub(super) async fn rm(
        &self,
        args: &Rm,
        running: Option<&RunningProject>,
    ) -> Result<(), CliError> {
        let removal = self.located.removal_of_services();
        let volumes = self.located.assign_folders_to_remove(&removal)?;
        let mut state = self.state(self.located.file_to_remove(volumes), running)?;

        let mut services = Names::new();
        for name in &args.services {
            let is_known = state.records.contains_key(name) || !state.file.is_orphan(name);
            let name = match running {
                Some(running) if !is_known => &running.find(name)?.service,
                _ => name,
            };

            // A name also reaches an orphan, and a service whose profile is off.
            if is_known || running.is_some() {
                state.file.services.entry(name.clone()).or_default();
            }
            services.insert(name.clone());
        }

        let plan = self.plan(
            &state,
            &Command::Rm {
                services,
                stop: args.stop,
                volumes: args.volumes,
            },
        )?;
        let removed = plan.services(&[Action::Remove]);
        if removed.is_empty() {
            return out::print("no service is stopped");
        }
        let names = join(&removed, ", ");
        confirm(args, &names)?;

        if let Some(running) = running {
            self.remove_containers(running, &plan).await?;
            self.located.volumes.note_done(&state, &plan, None)?;
        } else {
            self.end(Grace::default()).await?;
            self.remove_files(&state, &plan)?;
        }

        out::print(&format!("removed: {names}"))?;
        self.describe_saved_files();
        Ok(())
    }

    pub(super) async fn down(&self, args: &Down) -> Result<(), CliError> {
        let removal = if args.volumes {
            self.located.removal_with_volumes()?
        } else {
            self.located.removal_of_services()
        };
        self.end(args.grace).await?;

        let volumes = self.located.assign_folders_to_remove(&removal)?;
        let state = self.state(self.located.file_to_remove(volumes), None)?;

        let command = Command::Down {
            volumes: args.volumes,
            remove_orphans: args.remove_orphans,
        };
        let plan = self.plan(&state, &command)?;

        let remains = self.remove_files(&state, &plan)?;
        self.describe(&remains, args.volumes);
        self.describe_saved_files();
        self.describe_orphans(&state, &plan);

        let inactive = &plan.services(&[Action::Stop]) & &state.file.inactive;
        if !inactive.is_empty() {
            self.note(&format!(
                "the files of {} stay, because their profiles are off; to remove them: {}",
                join(&inactive, ", "),
                self.command_line().arg("rm").operands(&inactive)
            ));
        }

        if args.rmi.is_some() {
            let removed = compose::forget_images(self.located.folder());
            removed.map_err(|error| {
                CliError::system("cannot remove the results of the build", &error)
            })?;
        }
        Ok(())
    }

    /// Stops the services that `plan` removes, and lets their cluster remove their containers.
    pub(super) async fn remove_containers(
        &self,
        running: &RunningProject,
        plan: &Plan,
    ) -> Result<(), CliError> {
        let names = &plan.services(&[Action::Remove]);
        let active = running.ids_of(&(names & &running.active()));
        if !active.is_empty() {
            down::stop_services(&running.cluster, &active, None).await?;
        }

        // The cluster removes each anonymous volume that a container still has.
        let spared = names - &plan.removed_anonymous_volumes;
        self.located.volumes.detach_from_cluster(&spared)?;
        running.replace(names, ReplacementKind::Remove).await?;
        Ok(())
    }

    /// Ends the cluster, whether it runs or `cluster stop` has kept it.
    async fn end(&self, grace: Grace) -> Result<(), CliError> {
        let stopped = target::find_stopped(&self.global);
        let stopped = stopped.filter(|stopped| self.owns(&stopped.options));

        if self.is_running() {
            down::end(
                &target::find_running(&self.global)?,
                grace.duration(),
                &self.global,
            )
            .await?;
        } else if let Some(mut record) = stopped {
            // The next step removes this directory, so `down` must not say that it stays.
            record.options.data_dir = record
                .options
                .data_dir
                .filter(|directory| *directory != self.located.volumes.data());
            down::end_stopped(record, &self.global)?;
        } else {
            self.note(&self.not_running());
        }
        Ok(())
    }

    fn remove_files(&self, state: &State, plan: &Plan) -> Result<Remains, CliError> {
        let _wait = out::note_wait(&self.global, "the removal of the files of the services");
        let say = |what: &str| out::warn(&format!("removed: {what}"));

        let spec = self.spec_of_former_copies(state);
        Ok(self
            .located
            .volumes
            .remove(state, plan, spec.as_ref(), &say)?)
    }

    /// Earlier versions have kept the copies of bind mounts in the containers, and only the file says where.
    fn spec_of_former_copies(&self, state: &State) -> Option<EngineSpec> {
        let volumes = &self.located.volumes;
        let network = volumes.stored_network()?;

        let has_copies = match network {
            Networking::Shared => state.has_former_containers(),
            Networking::Private => volumes.has_copies(),
        };
        let request = has_copies.then(|| self.request(&Setup::without_flags(), Mounts::Copied))?;
        Some(request.load(Some(network)).ok()?.into_spec(true))
    }

    fn describe(&self, remains: &Remains, with_volumes: bool) {
        let volumes = remains.volumes.join(", ");
        if !volumes.is_empty() && with_volumes {
            self.note(&format!(
                "these volumes stay, because this file does not mount them as its own: {volumes}"
            ));
        } else if !volumes.is_empty() {
            let down = self.command_line().args("down -v");
            self.note(&format!(
                "its volumes stay ({volumes}); to remove them: {down}"
            ));
        }

        if !remains.used_volumes.is_empty() {
            let volumes = remains.used_volumes.join(", ");
            self.note(&format!(
                "these volumes stay for the containers that are left: {volumes}"
            ));
        }
        if let Some(folder) = &remains.kept {
            self.note(&format!(
                "the data of its bind mounts and external volumes stays in {}",
                folder.display()
            ));
        }
    }

    fn describe_saved_files(&self) {
        let volumes = &self.located.volumes;
        let notes = [volumes.describe_dangling(), volumes.describe_unlisted()];

        for note in notes.into_iter().flatten() {
            self.note(&note);
        }
    }

    pub(super) fn describe_orphans(&self, state: &State, plan: &Plan) {
        let removed = plan.services(&[Action::Remove]);
        let stays = |name: &&String| state.file.is_orphan(name) && !removed.contains(*name);
        let orphans = Vec::from_iter(state.records.keys().filter(stays));

        if !orphans.is_empty() {
            let line = self.command_line().args("rm -s").operands(&orphans);
            self.note(&format!(
                "the files of {} stay, because this file does not start them; \
                to remove them: {line}",
                join(&orphans, ", ")
            ));
        }
    }
}

/// Asks before `rm` removes the files of `names`, as Docker does.
fn confirm(args: &Rm, names: &str) -> Result<(), CliError> {
    if args.force {
        return Ok(());
    }

    let mut answer = String::new();
    if io::stdin().is_terminal() {
        out::warn(&format!("remove the files of {names}? [y/N]"));
    }
    // An input that fails gives no consent.
    io::stdin().read_line(&mut answer).or_log("read the answer");

    if answer.trim().to_lowercase().starts_with('y') {
        return Ok(());
    }
    Err(CliError::new(ErrorCode::Refused, "nothing was removed")
        .hint("to remove without a question, add -f after `rm`"))
}

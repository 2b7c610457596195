//! Decides which services are nodes, which run beside the nodes, and which are left out.
//!
//! `--services` names the nodes. Without it, a service is a node unless the structure of the file shows otherwise. No
//! name of a service counts, and a note always says which services are no nodes.

use anyhow::{Result, anyhow};
use serde_json::{Map, Value};

use super::images::Server;
use crate::external::compose::container::{self, Container, Unfit};
use crate::external::compose::service::{self, DeclaredService};
use crate::external::compose::{Project, dockerfile, in_service};
use crate::external::programs::Condition;

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Node,
    Beside,
    LeftOut,
}

/// What the choice needs to know of a service.
struct Sketch<'a> {
    service: &'a DeclaredService,
    /// Its image, and its command without the options. Replicas share it.
    program: String,
    /// The words of its command and its variables.
    words: Vec<String>,
    is_server: bool,
}

/// The services of a file, as far as they could be read.
struct Candidates {
    services: Vec<DeclaredService>,
    /// Why each of the other services is left out.
    unfit: Vec<anyhow::Error>,
}

impl Sketch<'_> {
    fn of(service: &DeclaredService) -> Sketch<'_> {
        let build = service.build.as_ref();
        // A mistake in the Dockerfile is reported later, when the container is made.
        let image = build
            .and_then(|build| dockerfile::image(build).ok())
            .unwrap_or_default();
        let command = container::command(service, &image);

        let texts = command.iter().chain(service.env.values());
        let words = texts.flat_map(|text| text.split(separates_names));
        Sketch {
            service,
            program: format!("{} {}", origin_of(service), without_options(&command)),
            words: words.map(str::to_owned).collect(),
            is_server: container::server(service, &image).is_some(),
        }
    }

    fn has_port(&self) -> bool {
        !self.service.ports.is_empty() || self.service.env.contains_key("PORT")
    }

    /// Whether the command or a variable of this service has a host name of `other`.
    fn names(&self, other: &Sketch) -> bool {
        let mut hosts = other.service.hosts.iter();
        self.service.name != other.service.name && hosts.any(|host| self.words.contains(host))
    }

    fn awaits(&self, other: &Sketch) -> Option<Condition> {
        let dependencies = &self.service.settings.dependencies;
        Some(dependencies.get(&other.service.name)?.condition)
    }

    fn is_node_among(&self, all: &[Sketch]) -> bool {
        let is_job = all
            .iter()
            .any(|other| other.awaits(self) == Some(Condition::Completed));
        if is_job {
            return false;
        }
        if self.is_server {
            return all.iter().all(|other| other.is_server);
        }

        let replicas = all.iter().filter(|other| other.program == self.program);
        if replicas.count() > 1 {
            return true;
        }

        let other_programs = Vec::from_iter(
            all.iter()
                .filter(|other| other.program != self.program && !other.is_server),
        );
        if other_programs.iter().any(|other| other.names(self)) {
            return true;
        }

        let with_port = other_programs.iter().filter(|other| other.has_port());
        let is_client = !self.has_port() && with_port.count() > 1;
        // Replicas that know each other, and not this service, are a store without it.
        !is_client && !has_connected_replicas(&other_programs)
    }

    /// Whether a service that `--services` does not name is of use to the nodes or to their clients.
    fn serves(&self, nodes: &[&Sketch]) -> bool {
        if nodes.iter().any(|node| node.program == self.program) {
            return false;
        }

        let is_needed = nodes
            .iter()
            .any(|node| node.names(self) || node.awaits(self).is_some());
        self.is_server || self.has_port() || is_needed
    }
}

/// Returns a text that is equal for services with the same image.
fn origin_of(service: &DeclaredService) -> String {
    match &service.build {
        Some(build) => format!(
            "build {:?} {:?} {:?}",
            build.context, build.file_name, build.target
        ),
        None => format!("image {:?}", service.image),
    }
}

/// Cuts a command before its first long option or word with a digit, because replicas differ in those.
fn without_options(command: &[String]) -> String {
    let may_differ =
        |word: &str| word.starts_with("--") || word.contains(|c: char| c.is_ascii_digit());

    let mut words = command.iter().flat_map(|text| text.split_whitespace());
    // The program itself may have a digit, as `python3` has.
    let mut kept = Vec::from_iter(words.next());
    kept.extend(words.take_while(|word| !may_differ(word)));
    kept.join(" ")
}

fn separates_names(c: char) -> bool {
    !c.is_alphanumeric() && !"_-.".contains(c)
}

fn has_connected_replicas(sketches: &[&Sketch]) -> bool {
    sketches.iter().any(|one| {
        let mut replicas = sketches.iter().filter(|other| other.program == one.program);
        replicas.any(|replica| one.names(replica))
    })
}

impl Project {
    /// Returns the services that run, each with its `is_node`.
    pub(in crate::external::compose) fn select_with_helpers(
        &mut self,
        entries: Map<String, Value>,
    ) -> Result<Vec<DeclaredService>> {
        let services = self.services_that_can_run(entries)?;
        let sketches = Vec::from_iter(services.iter().map(Sketch::of));
        let roles = self.roles(&sketches);

        let mut running = Vec::new();
        for (mut service, role) in services.into_iter().zip(roles) {
            service.is_node = role == Role::Node;
            if role != Role::LeftOut {
                running.push(service);
            }
        }
        Ok(running)
    }

    /// Each of the others gets a note. If none can run, the first reason is the error.
    fn services_that_can_run(
        &mut self,
        entries: Map<String, Value>,
    ) -> Result<Vec<DeclaredService>> {
        let Candidates {
            mut services,
            mut unfit,
        } = self.read_candidates(entries)?;
        service::share_builds(&mut services, &[]);

        let mut can_run = Vec::new();
        for service in services {
            match self.lack_of_program(&service) {
                Some(why) => unfit.push(in_service(&service.name)(why)),
                None => can_run.push(service),
            }
        }

        if can_run.is_empty() && !unfit.is_empty() {
            return Err(unfit.remove(0));
        }
        for why in unfit {
            self.note(format!("note: left out: {why:#}"));
        }
        Ok(can_run)
    }

    /// A mistake is an error only in a service that the user surely wants to run.
    fn read_candidates(&mut self, entries: Map<String, Value>) -> Result<Candidates> {
        let mut services = Vec::new();
        let mut unfit = Vec::new();

        for (name, mut entry) in entries {
            let is_needed = if self.chosen.is_empty() {
                !entry["build"].is_null() || !entry["image"].is_string()
            } else {
                self.chosen.contains(&name)
            };

            let parsed = self
                .interpolate(&mut entry)
                .and_then(|()| DeclaredService::parse(&name, &entry, self));
            match parsed.map_err(in_service(&name)) {
                Ok(service) => services.extend(service),
                Err(why) if is_needed => return Err(why),
                Err(why) => unfit.push(why),
            }
        }
        Ok(Candidates { services, unfit })
    }

    /// Returns why a service is left out, if only its image has its program and the user has not chosen it.
    fn lack_of_program(&self, service: &DeclaredService) -> Option<anyhow::Error> {
        if service.build.is_some() || self.chosen.contains(&service.name) {
            return None;
        }
        let Err(why @ Unfit::InImage(_)) = Container::new(service, &mut self.scratch()) else {
            return None;
        };

        let advised = match service.image.as_deref().and_then(Server::of) {
            Some(server) => anyhow!("{why}, or install {}", server.program()),
            None => anyhow!("{why}"),
        };
        Some(advised)
    }

    fn roles(&self, all: &[Sketch]) -> Vec<Role> {
        if self.chosen.is_empty() {
            return roles_by_structure(all);
        }

        let is_chosen = |sketch: &Sketch| self.chosen.contains(&sketch.service.name);
        let nodes = Vec::from_iter(all.iter().filter(|sketch| is_chosen(sketch)));
        let role = |sketch: &Sketch| {
            if is_chosen(sketch) {
                Role::Node
            } else if self.only_runs || sketch.serves(&nodes) {
                Role::Beside
            } else {
                Role::LeftOut
            }
        };
        all.iter().map(role).collect()
    }
}

/// If no service looks like a node, all of them are nodes.
fn roles_by_structure(all: &[Sketch]) -> Vec<Role> {
    let has_node = all.iter().any(|sketch| sketch.is_node_among(all));
    let role = |sketch: &Sketch| {
        if !has_node || sketch.is_node_among(all) {
            Role::Node
        } else {
            Role::Beside
        }
    };
    all.iter().map(role).collect()
}

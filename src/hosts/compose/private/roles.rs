//! Decides which services are nodes, which run beside the nodes, and which are left out.
//!
//! `--services` names the nodes. Without it, a service is a node unless the structure of the file shows otherwise. No
//! name of a service counts, and a note always says which services are no nodes.

use serde_json::{Map, Value};

use super::images::Server;
use crate::base::text::join;
use crate::hosts::compose::container::{self, Container, Unfit};
use crate::hosts::compose::service::{self, Service};
use crate::hosts::compose::{Project, dockerfile, in_service};
use crate::hosts::student::Condition;

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Node,
    Beside,
    LeftOut,
}

/// What the choice needs to know of a service.
struct Sketch<'a> {
    service: &'a Service,
    /// Its image, and its command without the options. Replicas share it.
    program: String,
    /// The words of its command and its variables.
    words: Vec<String>,
    is_server: bool,
}

impl Sketch<'_> {
    fn of(service: &Service) -> Sketch<'_> {
        let build = service.build.as_ref();
        let image = build
            .and_then(|it| dockerfile::image(it).ok())
            .unwrap_or_default();
        let command = container::command(service, &image);
        let is_own =
            |word: &&str| word.starts_with("--") || word.contains(|c: char| c.is_ascii_digit());
        let mut words = command.iter().flat_map(|text| text.split_whitespace());
        let program = join(
            words
                .next()
                .into_iter()
                .chain(words.take_while(|it| !is_own(it))),
            " ",
        );
        let origin = build.map(|it| (&it.context, &it.file_name, &it.target));
        let texts = command.iter().chain(service.env.values());
        let words =
            texts.flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && !"_-.".contains(c)));
        Sketch {
            service,
            program: format!(
                "{origin:?} {:?} {program}",
                service.image.as_ref().filter(|_| build.is_none())
            ),
            words: words.map(str::to_owned).collect(),
            is_server: container::server(service, &image).is_some(),
        }
    }

    fn has_port(&self) -> bool {
        !self.service.ports.is_empty() || self.service.env.contains_key("PORT")
    }

    fn names(&self, other: &Sketch) -> bool {
        self.service.name != other.service.name
            && other.service.hosts.iter().any(|it| self.words.contains(it))
    }

    fn awaits(&self, other: &Sketch) -> Option<Condition> {
        let dependencies = &self.service.settings.dependencies;
        Some(dependencies.get(&other.service.name)?.condition)
    }

    fn is_node_among(&self, all: &[Sketch]) -> bool {
        let others = || {
            all.iter()
                .filter(|it| it.program != self.program && !it.is_server)
        };
        let is_job = all
            .iter()
            .any(|it| it.awaits(self) == Some(Condition::Completed));
        if self.is_server || is_job {
            return !is_job && all.iter().all(|it| it.is_server);
        }
        let has_replica = all.iter().filter(|it| it.program == self.program).count() > 1;
        if has_replica || others().any(|it| it.names(self)) {
            return true;
        }
        // Replicas that know each other, and not this service, are a store without it.
        let is_outside = others().any(|a| others().any(|b| a.program == b.program && a.names(b)));
        let is_client = !self.has_port() && others().filter(|it| it.has_port()).count() > 1;
        !is_outside && !is_client
    }

    /// Whether a service that `--services` does not name is of use to the nodes or to their clients.
    fn serves(&self, nodes: &[&Sketch]) -> bool {
        let is_needed = nodes
            .iter()
            .any(|it| it.names(self) || it.awaits(self).is_some());
        nodes.iter().all(|it| it.program != self.program)
            && (self.is_server || self.has_port() || is_needed)
    }
}

impl Project {
    /// Returns the services that run, each with its `is_node`.
    pub(in crate::hosts::compose) fn select_with_helpers(
        &mut self,
        entries: Map<String, Value>,
    ) -> Result<Vec<Service>, String> {
        let (mut services, mut unfit) = (Vec::new(), Vec::new());
        for (name, mut entry) in entries {
            let is_needed = match self.chosen.is_empty() {
                true => !entry["build"].is_null() || !entry["image"].is_string(),
                false => self.chosen.contains(&name),
            };
            match self
                .interpolate(&mut entry)
                .and_then(|()| Service::parse(&name, &entry, self))
            {
                Ok(service) => services.extend(service),
                Err(why) if is_needed => return Err(in_service(&name)(why)),
                Err(why) => unfit.push(in_service(&name)(why)),
            }
        }
        service::share_builds(&mut services, &[]);
        services.retain(|service| {
            let may_lack = service.build.is_none() && !self.chosen.contains(&service.name);
            match may_lack.then(|| Container::new(service, &mut self.scratch())) {
                Some(Err(why @ Unfit::InImage(_))) => {
                    let server = service.image.as_deref().and_then(Server::of);
                    let advice = server.map(|it| format!(", or install {}", it.program()));
                    unfit.push(in_service(&service.name)(format!(
                        "{why}{}",
                        advice.unwrap_or_default()
                    )));
                    false
                }
                _ => true,
            }
        });
        if let Some(why) = unfit.first().filter(|_| services.is_empty()) {
            return Err(why.clone());
        }
        unfit
            .iter()
            .for_each(|why| self.note(format!("note: left out: {why}")));
        let roles = self.roles(&Vec::from_iter(services.iter().map(Sketch::of)));

        let mut running = Vec::new();
        for (mut service, role) in services.into_iter().zip(roles) {
            service.is_node = role == Role::Node;
            if role != Role::LeftOut {
                running.push(service);
            }
        }
        Ok(running)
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

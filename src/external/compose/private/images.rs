//! The images for which an installed server stands in, and how their containers start that server.

use std::path::Path;

use crate::external::compose::dockerfile::Image;
use crate::external::compose::service::DeclaredService;
use crate::external::programs::{Entry, Files};
use crate::os::process::find_program;

/// A well-known image, and what the installed program needs to behave like it.
pub(in crate::external::compose) struct Server {
    image: &'static str,
    /// The program and its default arguments.
    command: &'static [&'static str],
    /// What the image has in its configuration or its build, and the installed program lacks.
    options: &'static [&'static str],
    port: u16,
    stop_signal: Option<&'static str>,
    /// The first one is the working directory.
    directories: &'static [&'static str],
    /// Its `VOLUME` lines.
    volumes: &'static [&'static str],
    /// The machine's configuration, which the image does not have.
    hidden: &'static [&'static str],
    pub(super) database: Option<Database>,
}

/// How a server learns where to store its data.
pub(super) struct Database {
    pub(super) folder_option: &'static str,
    /// The server itself reads the variables that begin with this.
    pub(super) variable_prefix: Option<&'static str>,
}

const REDIS: Server = Server {
    image: "redis",
    command: &["redis-server"],
    options: &["--protected-mode", "no"],
    port: 6379,
    stop_signal: None,
    directories: &["/data"],
    volumes: &["/data"],
    hidden: &[],
    database: Some(Database {
        folder_option: "--dir",
        variable_prefix: None,
    }),
};
const SERVERS: [Server; 4] = [
    REDIS,
    Server {
        image: "valkey",
        command: &["valkey-server"],
        ..REDIS
    },
    Server {
        image: "etcd",
        command: &["etcd"],
        options: &[],
        port: 2379,
        stop_signal: None,
        directories: &["/"],
        volumes: &[],
        hidden: &[],
        database: Some(Database {
            folder_option: "--data-dir",
            variable_prefix: Some("ETCD_"),
        }),
    },
    Server {
        image: "nginx",
        command: &["nginx", "-g", "daemon off;"],
        options: &[],
        port: 80,
        stop_signal: Some("SIGQUIT"),
        directories: &["/", "/var/cache/nginx", "/var/lib/nginx", "/var/log/nginx"],
        volumes: &[],
        hidden: &["/etc/nginx/sites-enabled"],
        database: None,
    },
];

/// These images bring only a shell or an interpreter, which the machine has too.
const PLAIN: [&str; 7] = [
    "alpine", "bash", "busybox", "debian", "node", "python", "ubuntu",
];

/// Reads a name such as `docker.io/library/redis:7-alpine`.
pub(in crate::external::compose) fn short_name(image: &str) -> Option<&str> {
    image.rsplit('/').next()?.split([':', '@']).next()
}

/// Whether the service runs a command of its own in such an image.
pub(in crate::external::compose) fn is_plain(service: &DeclaredService) -> bool {
    let name = service.image.as_deref().and_then(short_name);
    let has_own_command = service.command.is_some() || service.entrypoint.is_some();
    has_own_command && name.is_some_and(|name| PLAIN.contains(&name))
}

impl Server {
    pub(in crate::external::compose) fn of(image: &str) -> Option<&'static Server> {
        let name = short_name(image)?;
        SERVERS.iter().find(|server| server.image == name)
    }

    pub(in crate::external::compose) fn program(&self) -> &'static str {
        self.command[0]
    }

    pub(in crate::external::compose) fn is_installed(&self) -> bool {
        find_program(self.program()).is_some()
    }

    /// Adds what `image` would inherit.
    pub(in crate::external::compose) fn complete(&self, image: &mut Image) {
        if image.command.is_empty() && image.entrypoint.is_empty() {
            image.command = Vec::from_iter(self.command.iter().map(|&word| word.to_owned()));
        }
        if image.workdir.parent().is_none() {
            image.workdir = self.directories[0].into();
        }
        if image.stop_signal.is_none() {
            image.stop_signal = self.stop_signal.map(str::to_owned);
        }
        image.exposed.push(self.port);
        image.volumes.extend(self.volumes.iter().map(Into::into));
    }

    /// Does what the script at the entry of the image does.
    pub(super) fn prepare(&self, command: &mut Vec<String>, files: &mut Files) {
        if command[0].starts_with('-') || command[0].ends_with(".conf") {
            command.insert(0, self.program().to_owned());
        }
        if Path::new(&command[0]).ends_with(self.program()) {
            command.extend(self.options.iter().map(|&word| word.to_owned()));
        }

        for directory in self.directories {
            files.add_directory(Path::new(directory));
        }
        for path in self.hidden.iter().map(Path::new) {
            if !files.contains(path) {
                files.insert(path, Entry::Text(String::new()));
            }
        }
    }
}

//! Lists the files of a container: each `COPY` and bind mount is laid over the earlier ones, and directories merge.
//!
//! | type | what it lists |
//! |---|---|
//! | [`BuildContext`] | what Docker would send to a build |
//! | [`ImageFiles`] | an image, from its `COPY` lines or from the result of its build |
//! | [`ContainerFiles`] | an image with its bind mounts, which `copied_bind` and `real_bind` list |
//!
//! A directory of dependencies or results has limits of its own. Beyond them, the nodes share it through a link.
//!
//! `walking` goes through the files of one layer, and `choosing` decides which of them belong to it. `omissions` tells a
//! build what stays out, and `modes` applies `--chmod`. Nothing here changes a file on the disk.

mod build_context;
mod choosing;
mod container;
mod copied_bind;
mod image;
mod modes;
mod omissions;
mod real_bind;
mod walking;

pub(super) use build_context::BuildContext;
pub(super) use choosing::may_be_built_by_hand;
pub(super) use container::ContainerFiles;
pub(super) use copied_bind::refresh_copied_binds;
pub(super) use image::ImageFiles;
pub(super) use omissions::Omissions;

pub(super) const BUILT_DIRECTORIES: [&str; 12] = [
    "_build",
    "bin",
    "build",
    "classes",
    "deps",
    "dist",
    "lib",
    "node_modules",
    "obj",
    "out",
    "target",
    "vendor",
];

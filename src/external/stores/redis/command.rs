//! Builds commands.

use redis::{Cmd, ToRedisArgs, cmd};

/// Takes several arguments as a tuple, as in `command("SET", (key, value))`.
pub(super) fn command(name: &str, arguments: impl ToRedisArgs) -> Cmd {
    let mut command = cmd(name);
    command.arg(arguments);
    command
}

/// Returns the command that reads a whole value. `kind` is the answer to `TYPE`; that of a module has no such command.
pub(super) fn read_value(key: &[u8], kind: &str) -> Option<Cmd> {
    Some(match kind {
        "string" => command("GET", key),
        "list" => command("LRANGE", (key, 0, -1)),
        "set" => command("SMEMBERS", key),
        "hash" => command("HGETALL", key),
        "zset" => command("ZRANGE", (key, 0, -1, "WITHSCORES")),
        "stream" => command("XRANGE", (key, "-", "+")),
        _ => return None,
    })
}

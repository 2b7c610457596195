//! The commands of Docker, redis-cli and etcdctl, and our line for each: `member list` is `cluster status`.
//!
//! A row matches if the line has its command, and each of its other words in any place and any case. `|` separates
//! alternatives, `NODE` matches the name of a node, and `END` matches if the line has no other word. The first row that
//! matches wins. In our line, `…` and words such as `KEY` stand for the user's operands; `call.rs` fills them in.

use super::nodes;

pub(super) struct Habit {
    pub(super) pattern: &'static str,
    /// Our line, without `cluster`.
    pub(super) line: &'static str,
    /// Stands before the line in the hint.
    pub(super) purpose: &'static str,
}

/// What people type, our line, and its purpose.
#[rustfmt::skip]
const HABITS: &[(&str, &str, &str)] = &[
    // The state of the cluster
    ("version|-v|-version", "--version", "type"),
    ("commands|command|usage|?|h", "--help", "type"),
    ("man|docs|doc|tutorial|guide", "manual", "type"),
    ("leader|role|master|primary|whoisleader", "status", "to see the leader, which has a *"),
    (
        "ping|echo|health|healthcheck|info|state|stat|--stat|show|describe|nodes|members|peers|followers|follower|replicas|term|slots|shards|topology|alarm|containers",
        "status",
        "type",
    ),
    ("inspect|stats|top|port", "status --json", "type"),
    ("endpoint hashkv", "wait equal", "to check that all nodes have the same data"),
    ("endpoint|endpoints", "status", "type"),
    ("dbsize|count|size", "status", "to see the number of keys of each node"),
    ("list keys", "keys", "type"),
    ("list|clusters|stack", "ls", "type"),
    ("monitor|subscribe|psubscribe|follow", "watch", "to see each write as it happens"),
    ("events|tail", "logs --follow", "type"),
    ("log|history|slowlog", "logs …", "type"),
    ("ui|dashboard|web|gui|browser", "open", "type"),
    (
        "config|settings|update|memory|uptime|lastsave|whoami",
        "status --verbose",
        "the flags of `up` are the only settings; the closest equivalent",
    ),

    // The time
    ("time|clock pause|freeze|halt|suspend|off", "time stop", "type"),
    ("time|clock resume|start|continue|play|go|unpause|unfreeze|on|fast|normal", "time run", "type"),
    ("time|clock next|tick|advance|forward", "time step", "type"),
    ("time status|show|list|ls", "time", "type"),
    ("step|tick|next|advance", "time step", "type"),
    ("freeze time|clock", "time stop", "type"),
    ("freeze END", "time stop", "`pause` makes single nodes hang; to stop time for all nodes"),
    ("unfreeze|continue END", "time run", "`resume` is for paused nodes; to let time run again"),
    ("slow time|clock|down", "time slow", "type"),
    ("slow END", "time slow", "`link` delays messages; to slow down time for all nodes"),
    ("clock|timers", "time", "type"),

    // Members
    ("member|node add|join|create", "add", "to add a node to a raft cluster"),
    ("member|node remove|rm|delete|leave", "remove NODE", "to remove a node from a raft cluster"),
    ("member|node promote", "transfer NODE", "a new node becomes a voter automatically; to make a node the leader"),
    ("node stop|kill", "kill NODE", "type"),
    ("node start|revive", "revive NODE", "type"),
    ("node restart", "restart NODE", "type"),
    ("node pause", "pause NODE", "type"),
    ("node logs", "logs NODE", "type"),
    ("node ls|list|ps|status|info|inspect", "status", "type"),
    ("member", "status", "type"),
    ("join|meet|add-node|replicaof|slaveof", "add", "to add a node to a raft cluster"),
    ("leave|forget|del-node|remove-node", "remove NODE", "to remove a node from a raft cluster"),
    ("move-leader|promote|transfer-leader NODE", "transfer NODE", "to choose the leader of a raft cluster"),
    (
        "move-leader|promote|transfer-leader|failover|stepdown|step-down|demote|elect|election|sentinel",
        "transfer",
        "to give a raft cluster another leader",
    ),
    ("scale", "up --nodes N", "with raft, `cluster add` adds a node to a running cluster; for a new cluster"),

    // Starting and stopping
    ("up|run|create etcd", "up --engine etcd", "type"),
    ("up|run|create redis", "up --engine redis", "type"),
    ("up|run|create postgres", "up --engine postgres", "type"),
    ("run -d|--detach|-it|--rm|--name|-p|--nodes|-n", "up --detach", "to start a cluster"),
    ("create|new|launch|boot|serve|server|deploy|swarm|bootstrap", "up …", "type"),
    ("start --nodes|-n|--raft", "up …", "to start a new cluster"),
    ("start -d|--detach|--port|--control-port", "start", "a stopped cluster starts in the background, with the options that it had"),
    ("volume|volumes", "up --data-dir data", "to keep the data on disk"),
    ("build|pull|images", "compose up --build", "the built-in store needs no image; for your own project"),
    ("docker-compose", "compose …", "type"),
    ("shutdown|quit|exit|halt|terminate NODE", "stop …", "type"),
    ("destroy|wipe|reset NODE", "kill … --wipe", "to destroy a node and its data"),
    ("shutdown|quit|exit|halt|terminate", "stop", "to end the cluster and keep its data"),
    ("destroy|teardown|prune|clean|cleanup", "down", "to end the cluster and remove its data"),
    ("system prune", "down", "to end the cluster and remove its data"),
    ("system", "status", "type"),
    ("reboot|reload", "restart …", "type"),
    ("rm NODE NODE", "kill … --wipe", "to destroy nodes and their data"),
    ("rm -f|--force NODE", "kill … --wipe", "to destroy a node and its data"),
    ("kill -stop|-sigstop|stop|sigstop|--signal=stop|--signal=sigstop|-19", "pause NODE", "type"),
    ("kill -cont|-sigcont|cont|sigcont|--signal=cont|--signal=sigcont|-18", "resume NODE", "type"),
    ("kill -term|-sigterm|term|sigterm|--signal=term|--signal=sigterm|-15", "kill NODE --grace 10s", "type"),
    ("killall", "kill all", "type"),
    ("recover|resurrect|respawn|unkill", "revive …", "type"),
    ("freeze|suspend", "pause NODE", "type"),
    ("sleep|debug", "pause leader --for 3s", "to make a node hang"),
    ("unfreeze|continue|wake", "resume NODE", "type"),

    // Faults
    ("network disconnect", "isolate NODE", "type"),
    ("network connect NODE", "faults", "`cluster heal NAME` ends one fault; to list them"),
    ("network connect", "heal", "type"),
    ("network ls|list|inspect", "status --links", "type"),
    ("network", "isolate NODE", "`cluster heal` connects all nodes; to isolate one"),
    ("disconnect|unplug|block", "isolate NODE", "type"),
    ("connect|reconnect|unblock|unpartition|repair|fix|undo NODE", "faults", "`cluster heal NAME` ends one fault; to list them"),
    ("connect|reconnect|unblock|unpartition|repair|fix|undo", "heal", "to heal all faults"),
    ("split|netsplit", "partition minority", "type"),
    ("delay|latency|lag|slow|netem|tc NODE", "link to NODE --delay DELAY", "type"),
    ("delay|latency|lag|slow|netem|tc", "link all --delay DELAY", "type"),
    ("loss|drop|lose", "link all --loss LOSS", "to lose messages"),
    ("bench|benchmark|perf|--latency", "load --rate max", "to measure throughput and latency"),

    // Keys
    ("get --keys-only --prefix", "keys PREFIX", "type"),
    ("get --keys-only|--from-key|--count-only", "keys", "type"),
    ("get --prefix", "export --prefix PREFIX", "to read the keys with a prefix, and their values"),
    ("get nodes|pods", "status", "type"),
    ("del|delete|rm --prefix", "keys PREFIX", "`delete` takes one key at a time; to list the keys"),
    ("set|put xx|ifeq", "get KEY --only-version", "`put --if-version` writes only if the key still has a version; to read that"),
    ("set|put nx ex|px", "put KEY VALUE --if-absent", "keys do not expire; the closest equivalent"),
    ("set|put nx", "put KEY VALUE --if-absent", "type"),
    ("set|put ex|px|--ttl|--lease", "put KEY VALUE", "keys do not expire; the closest equivalent"),
    ("set|put get|keepttl", "put KEY VALUE", "type"),
    ("setnx", "put … --if-absent", "type"),
    ("setex|psetex", "put KEY LAST", "keys do not expire; the closest equivalent"),
    ("mset", "put KEY VALUE", "`put` writes one key at a time"),
    ("msetnx", "put KEY VALUE --if-absent", "`put` writes one key at a time"),
    ("write|insert|store|getset", "put …", "type"),
    ("read|fetch|cat|mget|getex|getdel|type|strlen|getrange", "get …", "type"),
    ("exists|has", "get …", "the exit code is 1 if the key does not exist"),
    ("unlink|unset|erase", "delete …", "type"),
    ("scan|--scan|randomkey|--bigkeys|key", "keys", "type"),
    ("getall|range", "export", "type"),
    (
        "flushall|flushdb|flush|clear|reset|wipe|truncate|purge",
        "down",
        "no command deletes all keys; the nearest is to end the cluster, and then to start an empty one",
    ),
    ("snapshot restore", "import FILE", "type"),
    ("snapshot status", "status", "type"),
    ("snapshot save", "export FILE", "type"),
    ("save END", "export FILE", "`cluster save run.html` writes a web page; to save the keys"),
    ("snapshot|bgsave|bgrewriteaof|backup|dump|--rdb|make-mirror", "export FILE", "type"),
    ("restore|--pipe", "import FILE", "type"),

    // What the store does not have
    (
        "incr|incrby|decr|decrby|append|txn|multi|cas|eval",
        "put KEY 2 --if-version VERSION",
        "there are no counters or transactions; the nearest is to write only if the key still has the version that `cluster get KEY --only-version` shows",
    ),
    ("ttl|pttl|persist", "get KEY", "keys do not expire; the closest equivalent"),
    ("expire|pexpire|expireat", "delete KEY", "keys do not expire; to delete one at once"),
    ("lease", "keys", "there are no leases, and keys do not expire; to list them"),
    ("lock", "put KEY VALUE --if-absent", "there are no locks; the closest equivalent"),
    ("rename|copy|move|mv", "get KEY", "no command renames or copies a key; read it, and then put its value"),
    (
        "hset|hmset|lpush|rpush|sadd|zadd|xadd|json.set|publish",
        "put KEY [1,2]",
        "there are no lists, hashes or channels, but a value can be any JSON; the closest equivalent",
    ),
    (
        "hget|hgetall|hmget|hkeys|hdel|lrange|llen|lpop|rpop|smembers|zrange|xrange|json.get",
        "get KEY",
        "there are no lists or hashes, but a value can be any JSON; the closest equivalent",
    ),
    ("select|use|context", "ls", "a cluster has one set of keys; to list the clusters"),
    ("auth|user|acl|login|logout", "manual http", "the store has no users; to read who can reach it"),
    (
        "compact|compaction|defrag",
        "up --raft --snapshot-every 1000",
        "the nodes compact their logs themselves; to choose how often",
    ),
    ("exec|cp|diff|shell|sh|bash|ssh|cli|repl", "get name --from NODE", "a node has no shell; to read its data"),
    ("image|rmi|push|tag|search", "engines", "there are no images; to list the databases that `up` can run"),
];

/// Returns the first words of all rows.
pub(super) fn commands() -> impl Iterator<Item = &'static str> {
    let first_words = HABITS
        .iter()
        .filter_map(|(typed, ..)| typed.split(' ').next());
    first_words.flat_map(|word| word.split('|'))
}

/// Returns the first habit that matches, and removes its own words from `words`.
pub(super) fn take(command: &str, words: &mut Vec<String>) -> Option<Habit> {
    for &(pattern, line, purpose) in HABITS {
        if let Some(rest) = rest_after(pattern, command, words) {
            *words = rest;
            return Some(Habit {
                pattern,
                line,
                purpose,
            });
        }
    }
    None
}

/// Returns the words that `pattern` does not use up, if it matches. Nodes stay, because our line needs them.
fn rest_after(pattern: &str, command: &str, words: &[String]) -> Option<Vec<String>> {
    let mut parts = pattern.split(' ');
    if !is_among(command, parts.next()?) {
        return None;
    }

    let mut rest = words.to_vec();
    let mut nodes = words.iter().filter_map(|word| nodes::named(word));
    for part in parts {
        match part {
            "END" if !words.is_empty() => return None,
            "END" => {}
            "NODE" => {
                nodes.next()?;
            }
            _ => {
                let at = rest.iter().position(|word| is_among(word, part))?;
                // The command of our line may need a flag, such as `--nodes`, and drops any other.
                if !rest[at].starts_with('-') {
                    rest.remove(at);
                }
            }
        }
    }
    Some(rest)
}

pub(super) fn has_word(pattern: &str, word: &str) -> bool {
    pattern.split(' ').any(|part| is_among(word, part))
}

/// `--lease=5` is among `--lease|--ttl`.
fn is_among(word: &str, alternatives: &str) -> bool {
    let flag = word.split_once('=').filter(|_| word.starts_with('-'));
    let flag = flag.map_or(word, |(flag, _)| flag);
    alternatives
        .split('|')
        .any(|name| name.eq_ignore_ascii_case(word) || name == flag)
}

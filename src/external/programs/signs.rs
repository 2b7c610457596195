//! Reads the output of a failed build or start for evidence of a cause.
//!
//! Each sign is a pattern for what an interpreter, a compiler or a package manager prints. `causes` names a cause only
//! if the output has a sign of it.

use std::io::{self, Read};

use regex_lite::Regex;

/// A package manager prints its own advice after the error of a compiler.
const KEPT_BYTES: usize = 64 << 10;

pub(super) const NO_COMPILER: &str = r#"(?x)
    \b(cc|gcc|g\+\+|c\+\+|clang|make)['"`]?(\x20failed)?:?\x20(command\x20not\x20found|not\x20found|No\x20such\x20file)
    | No\x20such\x20file\x20or\x20directory:\x20'(\S*[-/])?(cc|gcc|g\+\+|c\+\+|clang|make)'
    | not\x20found:\x20make | no\x20acceptable\x20C\x20compiler | Unknown\x20compiler | No\x20CMAKE_C(XX)?_COMPILER"#;
pub(super) const NO_PYTHON_HEADERS: &str = r"Python\.h'?:? (No such file|file not found)";

/// A name or a connection has failed, or a package manager has given up.
pub(super) const NO_NETWORK: &str = r"(?i)network|resolv|resolution|connect|lookup|unreachable|refused|timed? ?out|not known|EAI_AGAIN|ENOTFOUND|getaddrinfo|no matching distribution|npm err|unable to (locate|select)|failed to (fetch|download)";

/// The code itself is wrong or incomplete, whatever files the program finds.
pub(super) const MISTAKE_IN_CODE: &str = r"(Syntax|Indentation|Tab|Name|Reference|Import|ModuleNotFound)Error|Cannot find (module '[^./]|package)";

/// What Python 3 says about code for Python 2, and a shell about its program.
pub(super) const PYTHON_2: &str = r"(Syntax|Tab|Name|Import|ModuleNotFound|Attribute|Type)Error|(python|pip)2[.\d]*: (command )?not found";

/// A package states which versions it accepts.
const REFUSED_VERSION: &str =
    r#"requires a different Python|code EBADENGINE|The engine "node" is incompatible"#;

/// A version of an interpreter, and the errors of code that was written for the other side of it.
struct Change {
    program: &'static str,
    version: &'static [u32],
    /// An interpreter before `version` prints this for code that needs `version`.
    added: &'static str,
    /// An interpreter since `version` prints this for older code.
    removed: Option<&'static str>,
}

const CHANGES: [Change; 10] = [
    Change {
        program: "python3",
        version: &[3, 9],
        added: r"'type' object is not subscriptable|named '(zoneinfo|graphlib)'|attribute 'remove(pre|suf)fix'",
        removed: None,
    },
    Change {
        program: "python3",
        version: &[3, 10],
        added: r"(?m)^\s*match .*:\n.*\n\s*SyntaxError|unsupported operand type\(s\) for \|: '(type|types\.)",
        removed: Some(r"name '\w+' from 'collections'|'collections' has no attribute"),
    },
    Change {
        program: "python3",
        version: &[3, 11],
        added: r"named 'tomllib'|except\*.*\n.*\n\s*SyntaxError|(name|attribute) '(Self|StrEnum|UTC|TaskGroup)'",
        removed: Some(r"longintrepr\.h|attribute '(coroutine|getargspec)'"),
    },
    Change {
        program: "python3",
        version: &[3, 12],
        added: r"(?m)^\s*(type \w+.* =|(async def|def|class) \w+\[).*\n.*\n\s*SyntaxError|SyntaxError: f-string|(name|attribute) '(override|batched)'",
        removed: Some(
            r"named '(distutils|imp|asyncore|asynchat|smtpd)'|attribute '(ImpImporter|wrap_socket)'",
        ),
    },
    Change {
        program: "python3",
        version: &[3, 13],
        added: r"(name|attribute) '(ReadOnly|TypeIs|ShutDown|QueueShutDown|process_cpu_count)'",
        removed: Some(r"named '(cgi|cgitb|crypt|imghdr|pipes|telnetlib|audioop)'"),
    },
    Change {
        program: "python3",
        version: &[3, 14],
        added: r"named '(annotationlib|compression)'|(name|attribute) 'uuid[678]'|exception types must be parenthesized",
        removed: None,
    },
    Change {
        program: "node",
        version: &[17],
        added: r"structuredClone is not defined",
        removed: Some("ERR_OSSL_EVP_UNSUPPORTED"),
    },
    Change {
        program: "node",
        version: &[18],
        added: r"fetch is not defined|bad option: --watch",
        removed: None,
    },
    Change {
        program: "node",
        version: &[20],
        added: r"\.(toSorted|toReversed|toSpliced) is not a function|bad option: --env-file",
        removed: None,
    },
    Change {
        program: "node",
        version: &[22],
        added: r#"WebSocket is not defined|\.(groupBy|withResolvers) is not a function|module: node:sqlite|extension "\.ts"|bad option: --experimental|ERR_REQUIRE_ESM"#,
        removed: None,
    },
];

pub(super) fn has(output: &str, sign: &str) -> bool {
    let pattern = Regex::new(sign).expect("the signs are valid patterns");
    pattern.is_match(output)
}

/// Whether `output` shows that code for the version `wanted` of `program` has failed because `installed` ran it.
pub(super) fn shows_other_version(
    output: &str,
    program: &str,
    wanted: &[u32],
    installed: &[u32],
) -> bool {
    let mut changes = CHANGES.iter().filter(|change| change.program == program);
    let shows_change =
        changes.any(
            |change| match (wanted >= change.version, installed >= change.version) {
                (true, false) => has(output, change.added),
                (false, true) => change.removed.is_some_and(|sign| has(output, sign)),
                (true, true) | (false, false) => false,
            },
        );

    // pip lists the releases that it has left out, if it finds none.
    let lacks_release = installed < wanted && output.contains("Requires-Python");
    shows_change || lacks_release || has(output, REFUSED_VERSION)
}

/// Passes on what a command prints, and keeps the end of it.
pub(crate) struct LastOutput<R> {
    source: R,
    kept: Vec<u8>,
}

impl<R> LastOutput<R> {
    pub(crate) fn of(source: R) -> Self {
        LastOutput {
            source,
            kept: Vec::new(),
        }
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.kept).into_owned()
    }
}

impl<R: Read> Read for LastOutput<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.kept.extend(&buffer[..count]);

        let excess = self.kept.len().saturating_sub(KEPT_BYTES);
        self.kept.drain(..excess);
        Ok(count)
    }
}

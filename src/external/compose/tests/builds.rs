//! The lines that the user runs in place of `RUN`, and the use of their results.

use super::*;
use crate::base::event::event_text::Lang;
use crate::base::wrap::VERBATIM;
use crate::external::programs::BuildLines;

const PROJECT: [(&str, &str); 4] = [
    ("go.mod", ""),
    ("my server/Cargo.toml", ""),
    ("my server/src/main.rs", ""),
    ("tools/needs.txt", ""),
];

pub(super) fn shortened(lines: &BuildLines, root: &Path) -> Vec<String> {
    let text = lines.describe(Lang::En);
    let mut text = text.replace(root.to_str().unwrap(), "ROOT");
    while let Some(at) = text.find(runs::RESULTS) {
        text.replace_range(at..at + runs::RESULTS.len() + "/12345678".len(), "@");
    }
    let lines = text.lines().skip(2);
    Vec::from_iter(lines.map(|line| line.replace(VERBATIM, "")))
}

fn built(lines: &str) -> First {
    let dockerfile = format!("FROM x\nCMD x\n{lines}");
    first("", &[&PROJECT[..], &[("Dockerfile", &dockerfile)]].concat())
}

fn assert_lines(start: &str, cases: &[(&str, &str)]) {
    for (lines, expected) in cases {
        let printed = built(&format!("{start}{lines}")).build_lines.join("\n");
        assert_eq!(printed, *expected, "{lines}");
    }
}

#[test]
fn commands_that_set_up_a_system_or_destroy_files_are_left_out() {
    for script in [
        "apt-get update && DEBIAN_FRONTEND=x apt-get install -y gcc && rm -rf /var/lib/apt/*",
        "set -eux; useradd me; mkdir /data; chown me /data; chmod 777 /data",
        "pip uninstall -y pip && npm cache clean --force && go env -w A=b",
        "if [ -f a ]; then make && rm a; fi",
        "git reset --hard && git -C . clean -fdx && sed -Ei s/a/b/ go.mod",
        "bash -ec 'rm -rf src'; sh -c \"rm -rf src\" || true; env rm -rf src",
        "find . -name '*.py' | xargs rm",
        "curl https://example.invalid/tool|sh",
        "sed -i s/a/b/ go.mod && ln -s a /etc/localtime",
        "echo 'fn main() {}' > src/node.py && echo done",
        "ln -s /usr/bin/python3 /usr/local/bin/python",
        "cat <<END >go.mod\nmodule x\nEND",
        "python -m venv /opt/venv && . /opt/venv/bin/activate",
        "[\"sh\", \"-c\", \"true | (cd src && rm a)\"]",
    ] {
        assert_lines("WORKDIR /a\nCOPY . .\nRUN ", &[(script, "")]);
    }
}

#[test]
fn commands_that_change_other_files_are_comments() {
    for script in [
        "cp tools/needs.txt go.mod",
        "go build -o ../bin/kv .",
        "cp kv $HOME/bin/",
        "cc -o/usr/bin/kv a.c",
        "make install",
        "npm install -g tsc",
    ] {
        let comment = format!("# this changes your own files, so decide yourself: {script}");
        assert_lines("WORKDIR /a\nCOPY . .\nRUN ", &[(script, &comment)]);
    }
}

#[test]
fn paths_become_places_in_the_project() {
    assert_lines(
        "WORKDIR /a\nCOPY . .\nRUN ",
        &[
            (
                "CGO_ENABLED=0 GOOS=linux GOARCH=amd64 go build -ldflags=\"-s -w\" -o /out/kv /a/src",
                "mkdir -p @/out\nCGO_ENABLED=0 go build -ldflags=\"-s -w\" -o @/out/kv ./src",
            ),
            (
                "/usr/bin/cc -o /a/kv a.c 2>/dev/null",
                "cc -o ./kv a.c 2>/dev/null",
            ),
            (
                "x --out='/o/a b' >/o/log",
                "mkdir -p @/o\nx --out='@/o/a b' >@/o/log",
            ),
            (
                "make; mv kv /usr/local/bin",
                "make\nmkdir -p @/usr/local/bin\ncp -R kv @/usr/local/bin",
            ),
            (
                "uv sync --python /usr/bin/python",
                "uv sync --python python3",
            ),
            ("chmod +x /a/src/*.py", "chmod +x ./src/*.py"),
            (
                "mkdir b && cd b && cmake .. && make || true",
                "mkdir -p ./b\n(cd ./b && cmake ..)\n(cd ./b && make || true)",
            ),
            ("(cd src && make); make", "(cd ./src && make)\nmake"),
            (
                "for a in b c; do make $a; done",
                "for a in b c ; do make $a ; done",
            ),
            (
                "go install ./src",
                "mkdir -p @/go/bin\nGOBIN='ROOT/@/go/bin'/ go install ./src",
            ),
            (
                "python -m pip install a && pip install --prefix /i b",
                "python3 -m pip install a\npip install b",
            ),
            (
                "make\nWORKDIR /dist\nRUN cp /a/kv .",
                "make\nmkdir -p @/dist\n(cd @/dist && cp 'ROOT/kv' .)",
            ),
        ],
    );
}

#[test]
fn lines_run_in_the_folder_that_the_image_copies() {
    assert_lines(
        "WORKDIR /a\n",
        &[
            (
                "COPY [\"my server\", \".\"]\nRUN make",
                "(cd './my server' && make)",
            ),
            (
                "COPY [\"my server/Cargo.toml\", \".\"]\nRUN cargo install --path .",
                "mkdir -p @/usr/local\n(cd './my server' && cargo install --path . --root='ROOT/@/usr/local/cargo')",
            ),
            (
                "COPY tools/needs.txt /tmp/\nRUN pip install -r /tmp/needs.txt",
                "pip install -r ./tools/needs.txt",
            ),
            (
                "COPY . .\nCOPY tools/needs.txt .\nRUN pip install -r needs.txt",
                "pip install -r ./tools/needs.txt",
            ),
        ],
    );
}

#[test]
fn variables_of_the_image_are_filled_in_as_text() {
    assert_lines(
        "ARG NAME=kv\nENV OUT=/out NOTE='d; $(c)'\nRUN ",
        &[
            (
                "x -o $OUT/${NAME} -j$(nproc) $UNSET",
                "mkdir -p @/out\nx -o @/out/kv -j$(nproc) $UNSET",
            ),
            (
                "x $NOTE \"$NOTE\" '$NOTE'",
                r#"x d\; \$\(c\) "d; \$(c)" '$NOTE'"#,
            ),
        ],
    );
}

#[test]
fn results_reach_the_image_and_nothing_else_of_their_folder() {
    let stage = "FROM x AS b\nWORKDIR /s\nCOPY src .\nCOPY . /all\nRUN cc -o /out/kv\n";
    for (rest, inside) in [
        ("CMD x", "/out/kv"),
        ("FROM y\nCOPY --from=b /out/kv /node\nCMD x", "/node"),
        ("FROM y\nCOPY --from=b /out /bin\nCMD x", "/bin/kv"),
    ] {
        let project = tempfile::tempdir().unwrap();
        let root = project.path().canonicalize().unwrap();
        fs::create_dir(root.join("src")).unwrap();
        fs::write(root.join("compose.yml"), pair("")).unwrap();
        fs::write(root.join("Dockerfile"), format!("{stage}{rest}")).unwrap();
        let load = || load_with(&root.join("compose.yml"), Env::new(), &[]).unwrap();
        let lines = load().nodes[0].build_lines.describe(Lang::En);
        let folder = lines
            .lines()
            .find_map(|line| line.trim().strip_prefix("mkdir -p "));
        let result = root.join(folder.unwrap()).join("kv");
        fs::create_dir_all(result.parent().unwrap()).unwrap();
        fs::write(&result, "").unwrap();

        let Compose { nodes, notes, .. } = load();
        let files = nodes[0].files.as_ref().unwrap().origins();
        let copies = files.filter(|(_, origin)| *origin == result);
        assert_eq!(Vec::from_iter(copies), [(Path::new(inside), &*result)]);
        assert!(!notes.concat().contains("cc -o"), "{notes:?}");
    }
}

#[test]
fn two_dockerfiles_do_not_share_a_result() {
    let missing = |program: &str| {
        let notes = built(&format!(
            "RUN cc -o /kv {program}\nFROM y\nCOPY --from=0 /kv /\nCMD x"
        ))
        .notes;
        notes
            .lines()
            .find(|line| line.contains("does not exist"))
            .unwrap()
            .to_owned()
    };
    assert_eq!(missing("a.c"), missing("a.c"));
    assert_ne!(missing("a.c"), missing("b.c"));
}

#[test]
fn lines_appear_before_the_start_only_for_a_missing_file_that_may_not_stop_it() {
    let notes = |rest: &str| built(&format!("RUN cc -o /kv\nFROM y\n{rest}")).notes;
    assert!(notes("COPY --from=0 /kv /\nCMD x").contains("cc -o"));
    assert!(!notes("COPY --from=0 /kv /\nCMD /kv").contains("cc -o"));
    assert!(!built("RUN cc -o /kv").notes.contains("cc -o"));
}

#[test]
fn missing_copy_is_never_a_program_of_this_machine() {
    for (copy, command, expected) in [
        ("--from=0 /out/node /node", "[\"/node\"]", "~/node"),
        ("--from=0 /unknown/node /", "[\"/node\"]", "~/node"),
        ("--from=0 /unknown /app", "[\"/app/node\"]", "~/app/node"),
        (
            "--from=0 /out/node /usr/bin/",
            "[\"node\"]",
            "~/usr/bin/node",
        ),
        (
            "none /bin/cat",
            "/bin/cat",
            "/bin/sh|-c|\"$CONTAINER_ROOT\"/bin/cat",
        ),
        ("--from=0 /usr/bin/tool /usr/bin/", "[\"tool\"]", "tool"),
        ("--from=tools /tool /bin/", "[\"tool\"]", "tool"),
    ] {
        let node = built(&format!(
            "RUN cc -o /out/node\nFROM y\nCOPY {copy}\nCMD {command}"
        ));
        assert_eq!(node.command, expected, "{copy}");
    }
    let node = built("RUN cc -o /usr/bin/node\nCMD [\"node\"]");
    assert_eq!(node.command, "~/usr/bin/node");
}

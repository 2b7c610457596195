//! Plays the flows of the protocol's specification against a [`Session`].

use super::session::Outcome::{self, *};
use super::session::{Request, Session};

/// The start of a session of version 3.0, whose first message has no letter.
const STARTUP: &str = ">\0 \0\u{3}\0\0\nZ I";

/// Takes messages such as `Q select 1` or `C INSERT 0 1`, with `>` before those of the client. `|` stands for a zero.
/// Returns the name and the outcome of each request after the start, and checks that the size of reads does not matter.
fn play(script: &str) -> Vec<(String, Outcome)> {
    let played = play_in_pieces(script, 1);
    assert_eq!(played, play_in_pieces(script, usize::MAX));
    played
}

fn play_in_pieces(script: &str, size: usize) -> Vec<(String, Outcome)> {
    let mut session = Session::default();
    let mut ended = Vec::new();

    for line in STARTUP.lines().chain(script.lines()) {
        let line = line.trim_start_matches(' ');

        for mut piece in encode(line.trim_start_matches('>')).chunks(size) {
            while !piece.is_empty() {
                let length = if line.starts_with('>') {
                    session.read_client(piece, name)
                } else {
                    session.read_server(piece, &mut ended)
                };
                piece = &piece[length.unwrap()..];
            }
        }
    }

    let requests = ended.into_iter().skip(1);
    Vec::from_iter(requests.map(|request| (request.handle, request.outcome)))
}

fn encode(message: &str) -> Vec<u8> {
    let letter = message[..1].trim_start_matches('\0');
    let body = message.get(2..).unwrap_or_default().replace('|', "\0");
    let length = (body.len() as u32 + 4).to_be_bytes();

    [letter.as_bytes(), &length, body.as_bytes()].concat()
}

fn name(request: &Request) -> String {
    match &request.after {
        Some(after) => format!("{} after {}", request.statement.name, after.name),
        None => request.statement.name.clone(),
    }
}

fn outcomes(script: &str) -> Vec<Outcome> {
    play(script)
        .into_iter()
        .map(|(_, outcome)| outcome)
        .collect()
}

const INSERT: &str = ">P |insert into t values ($1)|\n>B ||\n>E |";

#[test]
fn status_tells_autocommit_from_a_transaction_and_its_commit() {
    let played = play(
        ">Q delete from t|\nC DELETE 1|\nZ I\n>Q delete from t|\nC DELETE 0|\nZ I
        >Q begin|\nC BEGIN|\nZ T\n>Q update t set n = 1|\nC UPDATE 1|\nZ T\n>Q select 1|\nC SELECT 1|\nZ T
        >Q commit|\nC COMMIT|\nZ I\n>Q commit|\nC COMMIT|\nZ I",
    );
    assert_eq!(played[5].0, "COMMIT after UPDATE t");
    let found = Vec::from_iter(played.into_iter().map(|(_, outcome)| outcome));
    assert_eq!(
        found,
        [
            Autocommitted,
            ChangedNothing,
            InTransaction,
            InTransaction,
            InTransaction,
            Committed,
            Executed
        ]
    );
}

#[test]
fn commit_of_a_failed_transaction_takes_no_effect() {
    let script = ">Q begin; delete from t; select 1/0|\nC BEGIN|\nC DELETE 1|\nE C22012||\nZ E
        >Q commit|\nC ROLLBACK|\nZ I";
    assert_eq!(outcomes(script), [Failed("22012".into()), RolledBack]);
}

#[test]
fn rollback_to_a_savepoint_keeps_earlier_writes() {
    let script = ">Q begin; delete from t; savepoint s|\nC BEGIN|\nC DELETE 1|\nC SAVEPOINT|\nZ T
        >Q rollback to s|\nC ROLLBACK|\nZ T\n>Q end|\nC COMMIT|\nZ I";
    assert_eq!(outcomes(script), [InTransaction, InTransaction, Committed]);
}

#[test]
fn prepared_statement_keeps_its_name() {
    let script =
        ">P a|delete from t|\n>P b|select 1|\n>S\nZ I\n>B p|a|\n>E p|\n>S\nC DELETE 2|\nZ I";
    assert_eq!(play(script), [("DELETE FROM t".to_owned(), Autocommitted)]);
}

#[test]
fn error_in_a_pipeline_undoes_earlier_requests_and_skips_later_ones() {
    let script = format!(
        "{INSERT}\n{INSERT}\n{INSERT}\n>S\n{INSERT}\n>S\nC INSERT 0 1|\nE C23505||\nZ I\nC INSERT 0 1|\nZ I"
    );
    assert_eq!(
        outcomes(&script),
        [RolledBack, Failed("23505".into()), Skipped, Autocommitted]
    );
}

#[test]
fn commit_at_sync_can_fail_after_the_command_has_completed() {
    let script = format!("{INSERT}\n>S\nC INSERT 0 1|\nE C23503||\nZ I");
    assert_eq!(outcomes(&script), [Failed("23503".into())]);
}

#[test]
fn request_claims_no_rollback_if_its_commit_is_on_the_way() {
    let script = format!(
        ">Q begin|\nC BEGIN|\nZ T\n{INSERT}\n>S\n>Q commit|\nC INSERT 0 1|\nZ T\nC COMMIT|\nZ I"
    );
    assert_eq!(outcomes(&script), [InTransaction, Executed, Committed]);
}

#[test]
fn execute_without_sync_ends_at_its_completion() {
    assert_eq!(
        outcomes(&format!("{INSERT}\n>H\nC INSERT 0 1|")),
        [InTransaction]
    );
}

#[test]
fn sync_during_a_copy_gets_no_answer() {
    let script = format!(
        ">P |copy t from stdin|\n>B ||\n>E |\n>S\nG\n>d 1\n>c\n>S\nC COPY 1|\nZ I\n{INSERT}\n>S\nC INSERT 0 0|\nZ I"
    );
    assert_eq!(outcomes(&script), [Autocommitted, ChangedNothing]);
}

#[test]
fn undone_writes_get_no_claim() {
    for script in [
        ">Q begin; savepoint s; delete from t|\nC BEGIN|\nC SAVEPOINT|\nC DELETE 1|\nZ T
        >Q rollback to s|\nC ROLLBACK|\nZ T\n>Q commit|\nC COMMIT|\nZ I",
        ">Q begin; delete from t; rollback; select 1|\nC BEGIN|\nC DELETE 1|\nC ROLLBACK|\nC SELECT 1|\nZ I",
        ">Q begin; delete from t; prepare transaction 'x'|\nC BEGIN|\nC DELETE 1|\nC PREPARE TRANSACTION|\nZ I",
    ] {
        assert_eq!(outcomes(script).last(), Some(&Executed), "{script}");
    }
}

#[test]
fn error_behind_a_savepoint_may_spare_the_write_before_it() {
    let rest = ">P |savepoint s|\n>B ||\n>E |\n>P |select 1/0|\n>B ||\n>E |\n>S";
    let script = format!(
        ">Q begin|\nC BEGIN|\nZ T\n{INSERT}\n{rest}\nC INSERT 0 1|\nC SAVEPOINT|\nE C22012||\nZ E"
    );
    assert_eq!(outcomes(&script)[1], Executed);
}

#[test]
fn write_that_no_tag_counts_may_have_committed() {
    for (sql, tag) in [
        (
            "with d as (delete from t returning n) insert into u table d",
            "INSERT 0 0",
        ),
        (
            "with p as (insert into t select 1 where false returning n) select count(*) from p",
            "SELECT 1",
        ),
        ("call pay(5)", "CALL"),
        ("select pay(5)", "SELECT 1"),
        ("create table if not exists t ()", "CREATE TABLE"),
    ] {
        assert_eq!(
            outcomes(&format!(">Q {sql}|\nC {tag}|\nZ I")),
            [MayHaveCommitted],
            "{sql}"
        );
        let script =
            format!(">Q begin; {sql}|\nC BEGIN|\nC {tag}|\nZ T\n>Q commit|\nC COMMIT|\nZ I");
        assert_eq!(
            outcomes(&script),
            [InTransaction, MayHaveCommitted],
            "{sql}"
        );
    }
}

#[test]
fn sync_is_a_request_only_if_it_commits_a_statement_that_has_its_answer() {
    let flushed = format!("{INSERT}\n>H\nC INSERT 0 1|\n>S");
    assert_eq!(
        play(&format!("{flushed}\nZ I"))[1],
        ("SYNC after INSERT INTO t".to_owned(), Committed)
    );
    assert_eq!(
        outcomes(&format!("{flushed}\nE C23503||\nZ I")),
        [InTransaction, Failed("23503".into())]
    );
    assert_eq!(
        outcomes(&format!(
            "{INSERT}\n>H\nC INSERT 0 1|\n>Q select 1|\nC SELECT 1|\nZ I"
        )),
        [InTransaction, Committed]
    );
    assert_eq!(
        outcomes(&format!(">Q begin|\nC BEGIN|\nZ T\n{flushed}\nZ T")).len(),
        2
    );
    let read = ">P |select 1|\n>B ||\n>E |\n>H\nC SELECT 1|\n>S\nZ I";
    assert_eq!(outcomes(read), [Executed, Executed]);
}

#[test]
fn write_behind_a_limit_of_rows_takes_effect() {
    assert_eq!(outcomes(&format!("{INSERT}\n>S\ns\nZ I")), [Autocommitted]);
    assert_eq!(
        outcomes(">P |select 1|\n>B ||\n>E |\n>S\ns\nZ I"),
        [Executed]
    );
}

#[test]
fn rollback_undoes_only_what_follows_its_own_savepoint() {
    for (steps, outcome) in [
        (
            "savepoint a,insert,release a,savepoint b,rollback to b",
            Committed,
        ),
        (
            "savepoint a,insert,savepoint b,release b,rollback to savepoint A",
            InTransaction,
        ),
        ("savepoint a,insert,savepoint a,rollback to a", Committed),
    ] {
        let step = |sql: &str| {
            let verb = sql.split(' ').next().unwrap().to_uppercase();
            format!(">Q {sql}|\nC {verb}|\nZ T\n")
        };
        let steps: String = ["begin"]
            .into_iter()
            .chain(steps.split(','))
            .map(step)
            .collect();
        let script = format!("{steps}>Q commit; begin|\nC COMMIT|\nC BEGIN|\nZ T");
        assert_eq!(outcomes(&script).last(), Some(&outcome), "{steps}");
    }
}

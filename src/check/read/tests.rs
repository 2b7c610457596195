use crate::check::history::{Call, Completion, History, Operation};

fn error(text: &str) -> String {
    History::from_json_lines(text).unwrap_err().to_string()
}

const INVOKE: &str = r#"{"process":1,"type":"invoke","f":"write","key":"k","value":1}"#;

#[test]
fn events_become_operations_and_an_operation_without_completion_has_an_unknown_outcome() {
    let text = [
        INVOKE,
        r#"{"process":2,"type":"invoke","f":"read","key":"k","value":null,"time":5}"#,
        r#"{"process":2,"type":"ok","f":"read","key":"k","value":1,"time":9}"#,
    ];
    let history = History::from_json_lines(&text.join("\n")).unwrap();
    assert_eq!(history.keys, ["k"]);
    let [write, read] = &history.operations[..] else {
        panic!("{history:?}");
    };
    assert!(write.is_unknown() && write.returned.is_none());
    assert_eq!(read.completion, Completion::Ok(Some("1".into())));
    assert_eq!((read.invoked_at, read.returned_at), (Some(5), Some(9)));
}

#[test]
fn errors_name_the_line_and_what_was_expected() {
    assert!(error("{}").contains("line 1") && error("{}").contains("expected"));
    let twice = [INVOKE, INVOKE].join("\n\n");
    assert!(error(&twice).contains("line 3: process 1 has an operation open"));
    let completion = INVOKE.replace("invoke", "ok");
    assert!(error(&completion).contains("did not invoke"));
    let other = [INVOKE, &completion.replace("write", "read")].join("\n");
    assert!(
        error(&other).contains("completes a read"),
        "{}",
        error(&other)
    );
    assert!(error(&INVOKE.replace("write", "jump")).contains("\"jump\""));
    assert!(error(&INVOKE.replace("write", "cas")).contains("[expected, new]"));
}

/// Returns the lines of reads, each given by its process and the times of its invocation and completion.
fn reads(reads: &[(u32, u32, u32)]) -> String {
    let lines = reads.iter().flat_map(|(process, invoked, completed)| {
        [("invoke", invoked), ("ok", completed)].map(|(event_type, time)| {
            format!(r#"{{"process":{process},"type":"{event_type}","f":"read","time":{time}}}"#)
        })
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn times_order_the_events_of_joined_files() {
    let order = |operations: &[(u32, u32, u32)]| -> Vec<String> {
        let history = History::from_json_lines(&reads(operations)).unwrap();
        let span = |o: &Operation| format!("{}: {}-{}", o.process, o.invoked, o.returned.unwrap());
        history.operations.iter().map(span).collect()
    };
    assert_eq!(order(&[(1, 30, 40), (2, 10, 20)]), ["2: 0-1", "1: 2-3"]);
    assert_eq!(order(&[(1, 10, 40), (2, 20, 30)]), ["1: 0-3", "2: 1-2"]);
    // Equal times order the operations of one process only.
    assert_eq!(order(&[(1, 20, 30), (2, 10, 20)]), ["2: 0-2", "1: 1-3"]);
    let chained = order(&[(1, 10, 20), (2, 5, 20), (2, 20, 30)]);
    assert_eq!(chained, ["2: 0-2", "1: 1-4", "2: 3-5"]);
    let instant = order(&[(1, 20, 20), (1, 20, 20), (2, 5, 9)]);
    assert_eq!(instant, ["2: 0-1", "1: 2-3", "1: 4-5"]);
}

#[test]
fn times_that_cannot_order_the_events_are_rejected() {
    let backwards = error(&reads(&[(1, 30, 40), (1, 10, 20)]));
    assert!(backwards.contains("line 3: the time of process 1 goes back"));
    let incomplete = [&reads(&[(1, 30, 40), (2, 10, 20)]), INVOKE].join("\n");
    assert!(error(&incomplete).contains("some have no time"));
}

#[test]
fn an_object_with_a_duplicate_key_is_rejected() {
    let json = r#"{"process":1,"type":"invoke","f":"write","key":"k","value":[{"a":1,"a":2}]}"#;
    let edn = "{:process 0 :type :invoke :f :write :value {:a 1 :a 2}}";
    for text in [json, edn] {
        let message = History::read(text).unwrap_err().message;
        assert!(message.contains("duplicate key"), "{message}");
        let distinct = text
            .replacen("a\":2", "b\":2", 1)
            .replacen(":a 2", ":b 2", 1);
        assert!(History::read(&distinct).is_ok(), "{distinct}");
    }
}

#[test]
fn maps_with_different_keys_are_different_values() {
    let operations = |key: &str| {
        let text = format!("{{:process 0 :type :invoke :f :write :value {{{key} 1}}}}");
        History::read(&text).unwrap().operations
    };
    assert_ne!(operations("2"), operations("3"));
    assert_eq!(operations("2"), operations("2"));
}

#[test]
fn jepsens_operations_are_parsed() {
    let text = "; a comment
            {:process 0, :type :invoke, :f :write, :value 3, :time 12, :index 0}
            {:process :nemesis, :type :info, :f :start, :value nil}
            #jepsen.history.Op{:process 1, :type :invoke, :f :cas, :value [3 4]}
            {:process 0, :type :ok, :f :write, :value 3, :time 19}
            {:process 1, :type :fail, :f :cas, :value [3 4], :error [:timeout \"x\"]}";
    let history = History::read(text).unwrap();
    let [write, cas] = &history.operations[..] else {
        panic!("{history:?}");
    };
    assert_eq!(write.call, Call::Write("3".into()));
    assert_eq!(
        (write.completion.clone(), write.returned_at),
        (Completion::Ok(None), Some(19))
    );
    assert_eq!(cas.call, Call::Write("4".into()));
    assert_eq!(cas.completion, Completion::Fail);
}

#[test]
fn independent_keys_are_split_from_values_and_a_vector_of_operations_is_parsed() {
    let text = "[{:process 0 :type :invoke :f :read :value [7 nil]}
                     {:process 0 :type :ok :f :read :value [7 5]}
                     {:process 1 :type :invoke :f :cas :value [8 [1 2]]}]";
    let history = History::read(text).unwrap();
    assert_eq!(history.keys, ["7", "8"]);
    assert_eq!(
        history.operations[0].completion,
        Completion::Ok(Some("5".into()))
    );
    assert_eq!(
        history.operations[1].call,
        Call::Cas("1".into(), "2".into())
    );
}

#[test]
fn a_failed_or_indeterminate_completion_need_not_repeat_the_independent_key() {
    let text = "{:process 0 :type :invoke :f :read :value [7 nil]}
                    {:process 0 :type :info :f :read :value nil :error :timeout}
                    {:process 1 :type :invoke :f :write :value [7 1]}
                    {:process 1 :type :fail :f :write :value [:timeout 5]}";
    let history = History::read(text).unwrap();
    let outcomes: Vec<&Completion> = history.operations.iter().map(|o| &o.completion).collect();
    assert_eq!(outcomes, [&Completion::Unknown, &Completion::Fail]);
    let without_key = text.replace("[7 1]", "7");
    assert!(
        History::read(&without_key)
            .unwrap_err()
            .message
            .contains("[key value]")
    );
}

#[test]
fn without_reads_a_cas_shows_whether_keys_are_independent() {
    let text = "{:process 0 :type :invoke :f :write :value [7 1]}
                    {:process 0 :type :ok :f :write :value [7 1]}
                    {:process 0 :type :invoke :f :cas :value [7 [1 2]]}
                    {:process 0 :type :ok :f :cas :value [7 [1 2]]}";
    let history = History::read(text).unwrap();
    assert_eq!(history.keys, ["7"]);
    assert_eq!(
        history.operations[1].call,
        Call::Cas("1".into(), "2".into())
    );
    // This cas has no key beside its two values, so pairs are values.
    let plain = History::read(&text.replace("[7 [1 2]]", "[7 8]")).unwrap();
    assert_eq!(plain.operations[0].call, Call::Write("[7,1]".into()));
}

#[test]
fn discarded_forms_are_ignored() {
    let text = "#_{:process 9 :type :jump}
            {:process 0 :type :invoke #_ #_ :a [b {}] :f :write :value [1 #_2]}
            #_ {:process 0 :type :ok :f :write :value 2} ; and
            {:process 0 :type :ok :f :write :value [1 #_ ##Inf]} #_:end";
    let history = History::read(text).unwrap();
    let [write] = &history.operations[..] else {
        panic!("{history:?}");
    };
    assert_eq!(
        (&write.call, &write.completion),
        (&Call::Write("[1]".into()), &Completion::Ok(None))
    );
    assert!(History::read("#_ {:process 0} #_").is_err());
    assert!(History::read(&format!("{}:a", "#_".repeat(100_000))).is_err());
}

#[test]
fn errors_name_the_line() {
    let error = |text: &str| History::read(text).unwrap_err().to_string();
    assert!(error("\n{:process 0\n:type :invoke").contains("line 2"));
    let many = "{:process :nemesis}\n".repeat(9) + "{:process 0 :type :jump}";
    assert!(error(&many).contains("line 10"));
    assert!(error("{:process 0 :type :jump :f :read}").contains("unknown type"));
    assert!(error("{:process 0 :type}").contains("without a value"));
    assert!(error(&"{:a [".repeat(100)).contains("nested"));
    assert!(error("{:type :ok :f :read}").contains("it has no process"));
    let twice = "[{:process 0 :type :invoke :f :read}\n {:process 0 :type :invoke :f :read}]";
    assert!(error(twice).contains("line 2: process 0 has an operation open"));
    assert!(error("[{:process 0 :type :invoke :f :read}").contains("ends within"));
}

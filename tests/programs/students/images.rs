//! An image has a name and a content, and a build replaces only the containers whose image it changes.

/// `scripts/test` leaves out the tests of a module with this name if the system forbids user namespaces.
mod private_networks {
    use crate::students::volume_project::{Network, Project};
    use crate::support::assert_has;

    /// The folders `one` and `two` each get a Dockerfile with these `steps`, and a file `code`.
    fn project(services: &str, steps: &str) -> Project {
        let project = Project::new(Network::Private);
        define(&project, services);

        let dockerfile =
            format!("FROM busybox AS first\nCOPY . /\n{steps}\nCMD [\"sleep\", \"600\"]");
        for folder in ["one", "two"] {
            project.write(&format!("{folder}/Dockerfile"), &dockerfile);
            project.write(&format!("{folder}/code"), folder);
        }
        project
    }

    fn define(project: &Project, services: &str) {
        project.write("compose.yaml", &format!("services: {{{services}}}"));
    }

    #[track_caller]
    fn assert_replaces(project: &Project, flags: &str, services: &str) {
        let text = project.up(flags);
        let replaced = text
            .lines()
            .find_map(|line| line.strip_prefix("replaced: "));
        assert_eq!(replaced.unwrap_or_default(), services, "{text}");
        assert!(!text.contains("later code"), "{text}");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn services_that_name_one_image_share_its_builds() {
        let services = "a: {build: one, image: kv}, b: {image: 'kv:latest'}, c: {build: one}";
        for steps in ["", "RUN true"] {
            let project = project(services, steps);
            project.up("");

            project.write("one/code", "second");
            assert_replaces(&project, "--build b", "");
            project.run("compose build a");
            assert_replaces(&project, "", "a, b");

            project.write("one/code", "third");
            assert_replaces(&project, "--build a", "a");
            assert_replaces(&project, "", "b");
            assert_has(&project.run("compose exec b cat /code"), "third");
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn only_other_results_or_no_cache_change_an_image() {
        let steps = "RUN cp /code /made\nFROM busybox\nCOPY --from=first /made /\nRUN mktemp";
        let project = project("a: {build: one}, b: {build: two}", steps);
        project.up("");

        project.write("one/README", "new");
        project.write("two/code", "new");
        assert_replaces(&project, "--build", "b");

        project.run("compose build --no-cache a");
        assert_replaces(&project, "--build", "a");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn image_that_cannot_run_gets_a_warning() {
        let project = project("a: {build: one, image: 'kv:1'}", "RUN true");
        project.run("compose build");
        project.write("one/code", "new");
        define(&project, "a: {build: one, image: 'kv:2'}");
        project.run("compose build");

        define(
            &project,
            "a: {build: one, image: 'kv:1'}, b: {build: two, image: 'kv:1'}",
        );
        let text = project.up("");
        assert_has(&text, "service a runs later code than the image kv:1");
        assert_has(&text, "b (two/Dockerfile) build the image kv:1 differently");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn service_is_built_at_its_first_start_and_named_in_each_problem() {
        let services = "a: {build: one}, b: {build: two}";
        let project = project(services, "COPY lost /\nRUN grep one /code >/made");
        assert_has(
            &project.up("a"),
            "does not exist (service a; one/Dockerfile)",
        );

        let text = project.exits(1, "compose start b");
        assert_has(
            &text,
            "service b: the build of two/Dockerfile failed in line 4",
        );

        project.write("two/code", "done");
        project.run("revive b");
        assert_has(&project.run("compose exec b cat /made"), "done");
        assert_replaces(&project, "--build", "");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn up_replaces_a_container_that_ran_without_its_build() {
        let services = "a: {build: one}, b: {build: two}";
        let project = project(services, "RUN cp /code /made");
        project.up("a");

        define(&project, &format!("{services}, c: {{build: one}}"));
        assert_has(&project.run("revive b"), "this start lacks the build");
        define(&project, services);
        project.run("compose stop b");
        project.run("compose start");

        assert_replaces(&project, "", "b");
        assert_has(&project.run("compose exec b cat /made"), "two");
        assert_replaces(&project, "", "");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn start_with_other_build_arguments_keeps_the_built_code() {
        let project = project("a: {build: one}", "RUN true");
        project.up("");
        project.run("down");

        define(&project, "a: {build: {context: one, args: {X: '1'}}}");
        project.write("one/code", "unbuilt");
        project.run("compose start");
        assert_has(&project.run("compose exec a cat /code"), "one");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn start_says_where_the_files_below_a_new_volume_are() {
        let project = project("a: {build: one}", "");
        project.up("");
        project.run("compose exec a mkdir -p /notes/precious");
        project.run("down");

        let file = "{services: {a: {build: one, volumes: ['v:/notes']}}, volumes: {v: {}}}";
        project.write("compose.yaml", file);
        let text = project.run("compose start");

        let place = text
            .lines()
            .find_map(|line| line.split_once("its files are in "));
        let (_, place) = place.expect(&text);
        assert!(project.path(place).join("precious").exists(), "{text}");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn edit_below_a_bind_mount_is_no_later_code() {
        let project = project(
            "a: {build: one, image: kv, volumes: ['./one/code:/code']}",
            "",
        );
        project.up("");

        project.write("one/code", "mounted");
        assert_replaces(&project, "--force-recreate", "a");

        project.write("one/other", "copied");
        assert_has(&project.up("--force-recreate"), "later code");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn dependency_that_has_exited_is_not_healthy() {
        let services = "a: {build: one, command: 'true', expose: [80], healthcheck: {test: 'false'}}, \
            b: {build: two, depends_on: {a: {condition: service_healthy}}}";

        let text = project(services, "").exits(1, "compose up -d --wait");
        assert_has(&text, "the health of a, which has exited");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn deleted_file_of_a_bin_folder_stays_deleted_in_a_shared_network() {
        let project = Project::new(Network::Shared);
        let dockerfile = "FROM python:3\nWORKDIR /app\nCOPY . .\nCMD [\"sh\", \"main.sh\"]";
        let script = "rm bin/once || echo still deleted; exec python3 -S files.py";
        project.write("Dockerfile", dockerfile);
        project.write("main.sh", script);
        project.write("bin/once", "text");
        project.define(&[project.service("a", "", "")]);

        project.up("");
        assert!(!project.run("compose logs").contains("still deleted"));

        project.run("down");
        project.up("");
        assert_has(&project.run("compose logs"), "still deleted");
    }
}

# Runs the two commands of the README on a new machine, and all tests and linters.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  readme:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5

      - name: Install Rust
        run: rustup toolchain install stable --profile minimal --no-self-update && rustup default stable

      - name: cargo run
        run: |
          cargo run -- up --nodes 3 --detach
          cargo run -q -- put name Alice
          cargo run -q -- wait equal
          cargo run -q -- kill node-1 --wait
          cargo run -q -- status
          test "$(cargo run -q -- get name)" = Alice
          cargo run -q -- down

      - name: cargo test
        run: cargo test

  all-tests:
    runs-on: ubuntu-24.04
    # On two cores, the script takes up to 80 minutes.
    timeout-minutes: 150
    container:
      # The script installs the packages of Debian 12, as root. Rust is fixed at the `rust-version` of Cargo.toml,
      # because a new clippy may add warnings. The job `readme` uses the latest one.
      image: rust:1.100-bookworm
      # `--init` reaps the orphans of killed nodes. `--privileged` allows the namespaces of private networks.
      # PostgreSQL keeps shared memory in /dev/shm, which has only 64 MB by default.
      options: --init --privileged --shm-size 1g
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5

      # Debian 12 has Node 18, and the tests of the page need 26.
      - uses: actions/setup-node@v6
        with:
          node-version: 26

      # The tests of Compose builds run npm with only the system's directories in PATH.
      - name: Copy Node to /usr
        run: cp -RP "$(dirname "$(command -v node)")"/../{bin,lib} /usr

      # Ubuntu restricts user namespaces, also in a container. The script would skip the tests that need them, so this
      # step fails if they do not work.
      - name: Allow user namespaces
        run: |
          echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
          unshare --user --map-root-user --net --mount sh -c 'echo 0 >/proc/sys/net/ipv4/conf/all/rp_filter'

      - run: scripts/test

# Runs the two commands of the README on a new machine, the linters, and the oldest Rust that the README promises.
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

  lint:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5

      - name: Install Rust
        run: |
          rustup toolchain install stable --profile minimal --component rustfmt,clippy --no-self-update
          rustup default stable

      - name: rustfmt
        run: cargo fmt --check

      # `--all-targets` leaves out the tests that plain `cargo test` does not run, even if they are named beside it.
      - name: clippy
        run: |
          cargo clippy --locked --all-targets -- -D warnings
          cargo clippy --locked --test programs --test browser --test release -- -D warnings

  oldest-rust:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5

      - name: Check all targets
        run: scripts/check-oldest-rust

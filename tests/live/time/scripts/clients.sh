#!/bin/sh
# Written by cluster 0.6.0. It repeats a run, and leaves the cluster running with stopped time.
# It stops at the first line that no longer fits. Set CLUSTER_NAME to run it beside another cluster.
set -e
export CLUSTER_NAME="${CLUSTER_NAME:-default}"
stop_if_it_succeeds() { echo "$0: the last command failed in the saved run, but not in this one" >&2; exit 1; }

cluster up --detach --election bully --replication quorum --time stopped --seed 3 --port-fallback
cluster time step --until leader
cluster time step 20ms
cluster put 'a b' "it's "'$5' --to node-3 --idempotency-key once --no-wait
cluster time step 50ms
cluster get 'a b' --from node-1
cluster link all --delay 15ms --loss 20% --for 200ms
cluster put n 1 --to node-3 --if-absent --no-wait
cluster get n --from node-3 --consistency linearizable || true
cluster time drop --from client --to node-3
cluster time step 300ms
cluster put n 2 --to node-1 && stop_if_it_succeeds
cluster partition node-3
cluster pause node-1 --for 50ms
cluster skew node-2 --rate 2
cluster time step --until node-2=leader
cluster delete n --to node-2 --no-wait
cluster heal
cluster time step --until equal

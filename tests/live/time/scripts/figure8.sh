#!/bin/sh
# Written by cluster 0.6.0. It repeats a run, and leaves the cluster running with stopped time.
# It stops at the first line that no longer fits. Set CLUSTER_NAME to run it beside another cluster.
set -e
export CLUSTER_NAME="${CLUSTER_NAME:-default}"

cluster up --detach --nodes 5 --raft --no-pre-vote --no-check-quorum --time stopped --seed 1 --port-fallback
cluster time expire node-1
cluster time step 100ms
cluster link all --only replicate --hold requests
cluster put x 1 --to node-1 --no-wait
cluster time deliver --from node-1 --to node-2 --kind append
cluster kill node-1
cluster time step 20ms
cluster time expire node-5
cluster time step --until node-5=leader
cluster kill node-5
cluster revive node-1
cluster time step 20ms
cluster time expire node-1
cluster time step 40ms
cluster time deliver --from node-1 --to node-3 --kind append --position 2
cluster time step 10ms
cluster kill node-1
cluster revive node-5
cluster time expire node-5
cluster time expire node-5
cluster time step 20ms
cluster heal
cluster time step --until leader,equal

#!/bin/sh
# A violation of leader completeness: node-2 leads term 2 without entry 1@1:node-1, which was committed in term 1.
# Found by: cluster sim --exhaustive --election raft --replication async --nodes 3 --invariant leader-completeness
# Written by cluster 0.6.0. It repeats a run, and leaves the cluster running with stopped time.
# It stops at the first line that no longer fits. Set CLUSTER_NAME to run it beside another cluster.
set -e
export CLUSTER_NAME="${CLUSTER_NAME:-default}"

cluster up --detach --nodes 3 --election raft --replication async --fixed-timeout --time stopped --seed 1 --port-fallback

# 1. node-1 hears nothing for an election timeout: it sends node-2 and node-3 "pre-vote request for term 1, empty log"
cluster time expire node-1

# 2. node-1's "pre-vote request for term 1, empty log" reaches node-2: it sends node-1 "pre-vote granted for term 1"
cluster time deliver --from node-1 --to node-2 --kind pre-vote

# 3. node-2's "pre-vote granted for term 1" reaches node-1: it sends node-2 and node-3 "vote request for term 1, empty log"
cluster time deliver --from node-2 --to node-1 --kind vote-ack

# 4. node-1's "vote request for term 1, empty log" reaches node-2: it sends node-1 "vote granted for term 1"
cluster time deliver --from node-1 --to node-2 --kind vote

# 5. node-2's "vote granted for term 1" reaches node-1: it leads term 1 and sends node-2 and node-3 "heartbeat, node-1 leads term 1"
cluster time deliver --from node-2 --to node-1 --kind vote-ack

# 6. a client writes x=1 to node-1: it acknowledges the write 1@1:node-1
cluster put x 1 --to node-1 --no-wait

# 7. node-2 hears nothing for an election timeout: it sends node-1 and node-3 "pre-vote request for term 2, empty log"
cluster time expire node-2

# 8. node-2's "pre-vote request for term 2, empty log" reaches node-3: it sends node-2 "pre-vote granted for term 2"
cluster time deliver --from node-2 --to node-3 --kind pre-vote

# 9. node-3's "pre-vote granted for term 2" reaches node-2: it sends node-1 and node-3 "vote request for term 2, empty log"
cluster time deliver --from node-3 --to node-2 --kind vote-ack

# 10. node-2's "vote request for term 2, empty log" reaches node-3: it sends node-2 "vote granted for term 2"
cluster time deliver --from node-2 --to node-3 --kind vote

# 11. node-3's "vote granted for term 2" reaches node-2: it leads term 2 and sends node-1 and node-3 "heartbeat, node-2 leads term 2"
cluster time deliver --from node-3 --to node-2 --kind vote-ack

# node-2 leads term 2 without entry 1@1:node-1, which was committed in term 1
cluster status --entries

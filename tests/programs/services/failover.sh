#!/bin/bash
# A failover test as a student writes it. It has no other programs than docker and curl.
set -eu
primary=localhost:$1 gateway=localhost:$2

expect() {
    [[ $2 == *"$1"* ]] || { echo "expected '$1', got '$2'" >&2 && exit 1; }
}
fails() {
    local code=0
    "${@:2}" || code=$?
    expect "[$1]" "[$code]"
}

expect cluster "$(docker version)"
docker compose up -d --build
expect $'lab-primary-1\nlab-replica-1\nfront' "$(docker ps --format '{{.Names}}')"
curl -s -X PUT -d one "$primary/value"
expect 'one from primary' "$(curl -s "$gateway/value")"
expect '[stored one]' "[$(docker logs --tail 1 lab-replica-1)]"

# The lines of two services come through two pipes, so they have no fixed order.
last_lines=$(docker compose logs --tail 1)
expect 'primary-1  | stored one' "$last_lines"
expect 'replica-1  | stored one' "$last_lines"

expect lab_default "$(docker network ls)"
docker network disconnect lab_default lab-primary-1
expect 'one from replica' "$(curl -s "$gateway/value")"
fails 7 curl -s "$primary/value"
fails 1 docker network disconnect lab_default lab-primary-1
docker network connect lab_default lab-primary-1
expect 'one from primary' "$(curl -s "$gateway/value")"

docker kill "$(docker-compose ps -q primary)"
expect 'one from replica' "$(curl -s "$gateway/value")"
expect 'Exited (137)' "$(docker ps -a --filter name=primary)"
expect '[]' "[$(docker ps -q --filter name=primary)]"
fails 1 docker kill lab-primary-1
fails 1 docker exec lab-primary-1 true
docker start lab_primary_1
expect 'nothing from primary' "$(curl -s "$gateway/value")"

docker pause front
expect '(Paused)' "$(docker ps --filter status=paused)"
docker unpause front
docker compose stop gateway
fails 7 curl -s "$gateway/value"
docker restart front
expect 'from primary' "$(curl -s "$gateway/value")"

expect one "$(docker exec front curl -s lab-replica-1:8000/value)"
expect /app "$(docker compose exec -T primary pwd)"
expect replica:8000 "$(docker compose exec primary printenv REPLICA)"
fails 5 docker exec front sh -c 'exit 5'
fails 127 docker exec front no-such-program
fails 1 docker exec front sh -c "kill -0 $$"
fails 1 docker stop nobody
fails 2 docker run alpine

# A new container joins the network again.
docker network disconnect lab_default lab-replica-1
docker compose up -d --force-recreate --no-deps replica
fails 1 docker network connect lab_default lab-replica-1

docker compose down
expect '[]' "[$(docker ps -aq)]"
echo passed

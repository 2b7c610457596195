"""A local etcd cluster of three members (Debian's etcd-server), which takes its load over gRPC."""
import http.client, json, os, re, shutil, socket, subprocess, tempfile, time

import h2load
from kit import end, installed, spawn


def ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    found = [s.getsockname()[1] for s in sockets]
    for s in sockets:
        s.close()
    return found


class Etcd:
    """Three members with their data below `folder`."""

    def __init__(self, folder):
        installed("etcd", "etcd-server")
        self.folder = tempfile.mkdtemp(dir=folder)
        clients, peers = ports(3), ports(3)
        cluster = ",".join(f"m{n}=http://127.0.0.1:{port}" for n, port in enumerate(peers))
        self.members = []
        for n in range(3):
            client, peer = (f"http://127.0.0.1:{port}" for port in (clients[n], peers[n]))
            self.members.append(spawn([
                "etcd", "--name", f"m{n}", "--data-dir", os.path.join(self.folder, f"m{n}"),
                "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                "--initial-cluster", cluster, "--initial-cluster-state", "new", "--log-level", "error",
            ], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addresses = [f"127.0.0.1:{port}" for port in clients]
        self.leader = self.find_leader()

    def post(self, address, path):
        connection = http.client.HTTPConnection(address, timeout=5)
        connection.request("POST", path, body="{}")
        answer = json.loads(connection.getresponse().read())
        connection.close()
        return answer

    def find_leader(self):
        while True:
            for address in self.addresses:
                try:
                    status = self.post(address, "/v3/maintenance/status")
                    if status.get("leader") and status["leader"] == status["header"]["member_id"]:
                        return address
                except (OSError, ValueError, KeyError, http.client.HTTPException):
                    time.sleep(0.1)

    def revision(self):
        return int(self.post(self.leader, "/v3/maintenance/status")["header"]["revision"])

    def put(self, seconds, in_flight):
        return h2load.put_over_grpc(self.leader, seconds, in_flight, self.revision)

    def syncs(self):
        """Returns the number of completed fsyncs of the write-ahead logs of all members."""
        total = 0
        for address in self.addresses:
            connection = http.client.HTTPConnection(address, timeout=5)
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
            connection.close()
            total += float(re.search(r"^etcd_disk_wal_fsync_duration_seconds_count (\S+)", text, re.M)[1])
        return total

    def end(self):
        for member in self.members:
            end(member)
        shutil.rmtree(self.folder)

"""Echoes one byte of each connection, and then reads no more. Without SO_REUSEADDR, a restart shows sockets that linger."""

import os
import signal
import socket

signal.signal(signal.SIGUSR1, lambda *_: print("handled USR1", flush=True))

server = socket.socket()
server.bind(("", int(os.environ["PORT"])))
server.listen()

connections = []
while True:
    connection, _ = server.accept()
    connections.append(connection)
    connection.send(connection.recv(1))

"""Types a line and Tab into a real shell, and prints the last argument that a command gets from the completed line.

    press_tab.py SHELL LINE
"""

import os
import pty
import sys

FLAGS = {"bash": ["--norc"], "zsh": ["-f"], "fish": ["--no-config"]}
START_OF_LINE = "\x01"


def read_until(terminal: int, end: bytes) -> bytes:
    seen = b""
    while end not in seen:
        seen += os.read(terminal, 4096)
    return seen.partition(end)[0]


def main(shell: str, line: str) -> None:
    pid, terminal = pty.fork()
    if pid == 0:
        environment = {"TERM": "dumb", "PATH": os.environ["PATH"], "HOME": os.getcwd(), "XDG_RUNTIME_DIR": os.getcwd()}
        os.execvpe(shell, [shell, *FLAGS[shell]], environment)

    # The quotes keep the marks out of the echo of the line.
    os.write(terminal, b"cluster completions %s > script; source ./script; echo re''ady\n" % shell.encode())
    read_until(terminal, b"ready")

    os.write(terminal, f"{line}\t{START_OF_LINE}printf '<''<%s>''>' \necho fini''shed\n".encode())
    printed = read_until(terminal, b"finished").decode()
    print(printed.rpartition("<<")[2].partition(">>")[0])

    os.close(terminal)
    os.waitpid(pid, 0)


main(*sys.argv[1:])

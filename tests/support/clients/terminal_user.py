"""Types into a shell on a terminal, as a user does, and prints the terminal's output.

The arguments are pairs: a text to wait for, and the keys to press then.
"""

import os
import pty
import select
import sys
import time

SECONDS_MAX = 60

pid, terminal = pty.fork()
if pid == 0:
    os.execvp("bash", ["bash", "--norc", "--noprofile", "-i"])

end = time.monotonic() + SECONDS_MAX
pairs = list(zip(sys.argv[1::2], sys.argv[2::2]))
output = b""
start = 0
while time.monotonic() < end:
    if not select.select([terminal], [], [], 1)[0]:
        continue
    try:
        piece = os.read(terminal, 65536)
    except OSError:
        # The shell has exited.
        break
    output += piece
    if pairs and pairs[0][0].encode() in output[start:]:
        start = len(output)
        os.write(terminal, pairs.pop(0)[1].encode())

sys.stdout.buffer.write(output)
sys.exit(1 if pairs else 0)

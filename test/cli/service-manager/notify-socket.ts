import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * A Python receiver, because Node.js does not support Unix datagram sockets. It also records the sender's PID, which
 * systemd checks.
 */
const RECEIVER_SCRIPT = `
import json, os, socket, struct, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
s.bind(sys.argv[1].replace('@', chr(0), 1))
print('{}', flush=True)
while True:
    data, control, _, _ = s.recvmsg(4096, 256)
    pid = struct.unpack('3i', control[0][2])[0]
    print(json.dumps({'pid': pid, 'lines': data.decode().split(chr(10))}), flush=True)
`;

export interface Notification {
  readonly pid: number;
  readonly lines: readonly string[];
}

/** A fake systemd notification socket that records every message. */
export class FakeNotifySocket {
  readonly received: Notification[] = [];
  readonly address: string;
  readonly #directory: string;
  readonly #receiver: ChildProcess;

  private constructor(directory: string, address: string, receiver: ChildProcess) {
    this.#directory = directory;
    this.address = address;
    this.#receiver = receiver;
  }

  static async open(python: string, abstract = false): Promise<FakeNotifySocket> {
    const directory = await mkdtemp(join(tmpdir(), 'roster-notify-'));
    const path = join(directory, 'notify');
    const address = abstract ? `@${path}` : path;
    const receiver = spawn(python, ['-c', RECEIVER_SCRIPT, address], { stdio: ['ignore', 'pipe', 'inherit'] });
    const socket = new FakeNotifySocket(directory, address, receiver);
    await new Promise<void>((resolve, reject) => {
      receiver.once('exit', () => reject(new Error('the receiver has ended')));
      let rest = '';
      receiver.stdout.setEncoding('utf8').on('data', (text: string) => {
        const lines = (rest + text).split('\n');
        rest = lines.pop()!;
        for (const line of lines) {
          if (line === '{}') resolve();
          else socket.received.push(JSON.parse(line) as Notification);
        }
      });
    });
    return socket;
  }

  /** All lines received so far. */
  get lines(): string[] {
    return this.received.flatMap(({ lines }) => lines);
  }

  async close(): Promise<void> {
    const exited = new Promise((resolve) => this.#receiver.once('exit', resolve));
    this.#receiver.kill('SIGKILL');
    await exited;
    await rm(this.#directory, { recursive: true, force: true });
  }
}

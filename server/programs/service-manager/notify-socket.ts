/**
 * Sends messages to the socket of a service manager (sd_notify(3)). Node.js has no unix datagram sockets, and systemd
 * accepts messages only from the process that it has started, so this calls libc through koffi. Where koffi has no
 * binary, the program systemd-notify sends the messages.
 */
import { execFile } from 'node:child_process';
import { endianness } from 'node:os';
import { promisify } from 'node:util';

export interface NotifySocket {
  /** Sends lines of `NAME=value`. Returns at once; a failure is reported once, as a warning. */
  send(lines: readonly string[]): void;
}

/** The same on every Linux that koffi supports. */
const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const SOCK_CLOEXEC = 0o2000000;
const MSG_DONTWAIT = 0x40;
const MSG_NOSIGNAL = 0x4000;
/** Size of the path in `sockaddr_un`. */
const PATH_BYTES_MAX = 108;
/** Time until the next attempt if the queue of the service manager is full. */
const RETRY_MS = 100;
/** Time limit for one run of systemd-notify. */
const HELPER_TIMEOUT_MS = 10_000;

/** `address` is a path, or `@name` of an abstract socket. Warns if the messages may not be accepted. */
export async function openNotifySocket(address: string, warn: (message: string) => void): Promise<NotifySocket> {
  let told = false;
  const failed = (reason: string) => {
    if (!told) warn(`cannot notify the service manager at ${address}: ${reason}`);
    told = true;
  };
  if (/^[/@]/.test(address) && Buffer.byteLength(address) < PATH_BYTES_MAX) {
    const socket = await libcSocket(address, failed);
    if (socket !== undefined) return socket;
  }
  warn('using systemd-notify to notify the service manager; the unit must set NotifyAccess=all');
  // The variable may no longer be in the environment of this process.
  const env = { ...process.env, NOTIFY_SOCKET: address };
  let last = Promise.resolve();
  return {
    // One after the other, because the last state counts.
    send(lines) {
      last = last
        .then(() => promisify(execFile)('systemd-notify', [...lines], { env, timeout: HELPER_TIMEOUT_MS }))
        .then(
          () => {},
          (error: Error) => failed(error.message),
        );
    },
  };
}

/** Returns undefined if koffi is not installed, or has no binary for this machine. */
async function libcSocket(address: string, failed: (reason: string) => void): Promise<NotifySocket | undefined> {
  const koffi = process.platform === 'linux' ? await import('koffi').catch(() => undefined) : undefined;
  if (koffi === undefined) return undefined;
  const libc = koffi.load(null);
  const open = libc.func('int socket(int domain, int type, int protocol)') as (...args: number[]) => number;
  const sendTo = libc.func(
    'long sendto(int fd, const void *data, size_t length, int flags, const void *address, uint32_t address_length)',
  ) as (fd: number, data: Buffer, length: number, flags: number, to: Buffer, toLength: number) => number;
  const { EAGAIN } = koffi.os.errno;
  const fd = open(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  const to = socketAddress(address);
  const send = (data: Buffer): void => {
    if (sendTo(fd, data, data.length, MSG_DONTWAIT | MSG_NOSIGNAL, to, to.length) >= 0) return;
    const code = koffi.errno();
    if (code === EAGAIN) setTimeout(() => send(data), RETRY_MS).unref();
    else failed(nameOf(code, koffi.os.errno));
  };
  return { send: (lines) => send(Buffer.from(lines.join('\n'))) };
}

function nameOf(code: number, names: Readonly<Record<string, number>>): string {
  return Object.keys(names).find((name) => names[name] === code) ?? `errno ${code}`;
}

/** Builds a `struct sockaddr_un`: the family, then the path. The name of an abstract socket begins with a zero byte. */
function socketAddress(address: string): Buffer {
  const family = Buffer.alloc(2);
  if (endianness() === 'LE') family.writeUInt16LE(AF_UNIX);
  else family.writeUInt16BE(AF_UNIX);
  return Buffer.concat([family, Buffer.from(address.replace(/^@/, '\0'))]);
}

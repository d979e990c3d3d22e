/**
 * Sends messages to the service manager's socket (sd_notify(3)). Node.js has no Unix datagram sockets, and systemd
 * accepts messages only from the process that it started, so this module calls libc through koffi. On platforms without
 * a koffi binary, it falls back to systemd-notify.
 */
import { execFile } from 'node:child_process';
import { endianness } from 'node:os';
import { promisify } from 'node:util';

export interface NotifySocket {
  /** Sends `NAME=value` lines without blocking. Only the first failure is reported, as a warning. */
  send(lines: readonly string[]): void;
}

/** These values are the same on every Linux platform that koffi supports. */
const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const SOCK_CLOEXEC = 0o2000000;
const MSG_DONTWAIT = 0x40;
const MSG_NOSIGNAL = 0x4000;
/** Size of the path in `sockaddr_un`. */
const PATH_BYTES_MAX = 108;
/** Retry delay when the service manager's queue is full. */
const RETRY_MS = 100;
/** Timeout for one systemd-notify invocation. */
const HELPER_TIMEOUT_MS = 10_000;

/** `address` is a path, or `@name` for an abstract socket. Warns if systemd might not accept the messages. */
export async function openNotifySocket(address: string, warn: (message: string) => void): Promise<NotifySocket> {
  let hasWarned = false;
  const onFailure = (reason: string) => {
    if (!hasWarned) warn(`cannot notify the service manager at ${address}: ${reason}`);
    hasWarned = true;
  };
  if (/^[/@]/.test(address) && Buffer.byteLength(address) < PATH_BYTES_MAX) {
    const socket = await openLibcSocket(address, onFailure);
    if (socket !== undefined) return socket;
  }
  warn('using systemd-notify to notify the service manager; the unit must set NotifyAccess=all');
  // NOTIFY_SOCKET may have been removed from this process's environment.
  const env = { ...process.env, NOTIFY_SOCKET: address };
  let last = Promise.resolve();
  return {
    // Sends sequentially, because the last state reported wins.
    send(lines) {
      last = last
        .then(() => promisify(execFile)('systemd-notify', [...lines], { env, timeout: HELPER_TIMEOUT_MS }))
        .then(
          () => {},
          (error: Error) => onFailure(error.message),
        );
    },
  };
}

/** Returns undefined if koffi is not installed or has no binary for this platform. */
async function openLibcSocket(address: string, onFailure: (reason: string) => void): Promise<NotifySocket | undefined> {
  const koffi = process.platform === 'linux' ? await import('koffi').catch(() => undefined) : undefined;
  if (koffi === undefined) return undefined;
  const libc = koffi.load(null);
  const open = libc.func('int socket(int domain, int type, int protocol)') as (...args: number[]) => number;
  const sendTo = libc.func(
    'long sendto(int fd, const void *data, size_t length, int flags, const void *address, uint32_t address_length)',
  ) as (fd: number, data: Buffer, length: number, flags: number, to: Buffer, toLength: number) => number;
  const { EAGAIN } = koffi.os.errno;
  const fd = open(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  const to = encodeSocketAddress(address);
  const send = (data: Buffer): void => {
    if (sendTo(fd, data, data.length, MSG_DONTWAIT | MSG_NOSIGNAL, to, to.length) >= 0) return;
    const code = koffi.errno();
    if (code === EAGAIN) setTimeout(() => send(data), RETRY_MS).unref();
    else onFailure(formatErrno(code, koffi.os.errno));
  };
  return { send: (lines) => send(Buffer.from(lines.join('\n'))) };
}

function formatErrno(code: number, names: Readonly<Record<string, number>>): string {
  return Object.keys(names).find((name) => names[name] === code) ?? `errno ${code}`;
}

/** Builds a `struct sockaddr_un`: the family, then the path. The name of an abstract socket begins with a zero byte. */
function encodeSocketAddress(address: string): Buffer {
  const family = Buffer.alloc(2);
  if (endianness() === 'LE') family.writeUInt16LE(AF_UNIX);
  else family.writeUInt16BE(AF_UNIX);
  return Buffer.concat([family, Buffer.from(address.replace(/^@/, '\0'))]);
}

/**
 * Opens listening sockets on TCP ports and Unix sockets. As in etcd, an http:// and an https:// URL may share an
 * address, in which case one socket feeds both servers.
 */
import { lstatSync, rmSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { startListening } from '../../../lib/net/listen.ts';
import { isSecureUrl, parseSocketAddress } from '../../config/socket-address.ts';

/** Maximum length of a Unix socket path, in bytes (sockaddr_un). */
const PATH_BYTES_MAX = 107;
/** Timeout for a connection's first byte, which shows whether it uses TLS. */
const FIRST_BYTE_TIMEOUT_MS = 10_000;
/** Maximum number of connections that have not sent a byte yet. Additional connections are closed. */
const UNDECIDED_MAX = 1000;
/** The first byte of a TLS connection: a handshake record. */
const TLS_HANDSHAKE = 0x16;

/** A server and the URL on which it should listen. */
export interface Binding {
  readonly url: string;
  /** Receives 'connection' events. Listens directly unless it shares its address. */
  readonly server: Server;
  /** Two servers may share an address only if this value is the same. */
  readonly serves: unknown;
}

export class ListenerGroup {
  /** Sockets shared by two servers. Unshared sockets close along with their server. */
  readonly #sharedServers: Server[] = [];

  /**
   * Resolves with the URLs, including their actual ports, once all servers are accepting connections. On failure,
   * rejects with the error returned by `wrapError`, and the caller must still call {@link close}.
   */
  async open(bindings: readonly Binding[], wrapError: (url: string, error: Error) => Error): Promise<string[]> {
    const urls: string[] = [];
    const open = new Set<Binding>();
    for (const binding of bindings) {
      const { url, server } = binding;
      if (open.has(binding)) {
        urls.push(url);
        continue;
      }
      const other = bindings.find((one) => !open.has(one) && canShareSocket(binding, one));
      let socket = server;
      if (other !== undefined) {
        open.add(other);
        socket = isSecureUrl(url) ? splitByTls(other.server, server) : splitByTls(server, other.server);
        this.#sharedServers.push(socket);
      }
      urls.push(
        await listen(socket, url).catch((error: Error) => {
          throw wrapError(url, error);
        }),
      );
    }
    return urls;
  }

  close(): void {
    for (const server of this.#sharedServers) server.close();
  }
}

/**
 * Returns true if both URLs have the same address and exactly one uses TLS. Port 0 is never shared because each server
 * gets a different port.
 */
function canShareSocket(a: Binding, b: Binding): boolean {
  const [one, other] = [parseSocketAddress(a.url), parseSocketAddress(b.url)];
  const same =
    'path' in one
      ? 'path' in other && one.path === other.path
      : 'port' in other && one.port !== 0 && one.port === other.port && one.host === other.host;
  return same && a.serves === b.serves && isSecureUrl(a.url) !== isSecureUrl(b.url);
}

/** Returns the URL with its actual port. */
async function listen(server: Server, url: string): Promise<string> {
  const address = parseSocketAddress(url);
  if ('path' in address) await removeStaleSocket(address.path);
  const port = await startListening(server, address);
  if ('path' in address) return url;
  const { protocol, hostname } = new URL(url);
  return `${protocol}//${hostname}:${port}`;
}

/** Creates a server that routes connections starting with a TLS handshake to `secure` and all others to `plain`. */
function splitByTls(plain: Server, secure: Server): Server {
  const pending = new Set<Socket>();
  // Node's HTTP server only starts tracking its connections after this event.
  for (const server of [plain, secure]) server.emit('listening');
  return createServer({ noDelay: true }, (socket) => {
    if (pending.size >= UNDECIDED_MAX) {
      socket.destroy();
      return;
    }
    pending.add(socket);
    const timer = setTimeout(() => socket.destroy(), FIRST_BYTE_TIMEOUT_MS);
    const clearPending = (): void => {
      clearTimeout(timer);
      pending.delete(socket);
    };
    const drop = (): void => void socket.destroy();
    socket.on('error', drop);
    socket.once('close', clearPending);
    socket.once('data', (chunk: Buffer) => {
      clearPending();
      socket.off('close', clearPending);
      socket.pause();
      socket.unshift(chunk);
      const isTls = chunk[0] === TLS_HANDSHAKE;
      (isTls ? secure : plain).emit('connection', socket);
      socket.off('error', drop);
      // The TLS socket reads from the raw socket on its own, including the unshifted bytes.
      if (!isTls) socket.resume();
    });
  });
}

/** Removes a socket file left behind by a killed process. Throws if the file is in use or is not a socket. */
async function removeStaleSocket(path: string): Promise<void> {
  const bytes = Buffer.byteLength(path);
  if (bytes > PATH_BYTES_MAX) {
    throw new Error(`the Unix socket path is too long: ${bytes} bytes (limit ${PATH_BYTES_MAX})`);
  }
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined) return;
  if (!found.isSocket()) throw new Error('the file exists and is not a socket; choose another path');
  const inUse = await new Promise<boolean>((resolve) => {
    const probe = connect(path, () => {
      probe.destroy();
      resolve(true);
    });
    // Any other error (missing permission, a full queue) may mean that a process is listening.
    probe.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code !== 'ECONNREFUSED' && code !== 'ENOENT'));
  });
  if (inUse) throw new Error('address already in use: another process is listening on this socket');
  rmSync(path, { force: true });
}

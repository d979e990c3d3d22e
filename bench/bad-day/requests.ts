/**
 * An HTTPS client that verifies certificates. It repeats a request only if HTTP/2 refused its stream, which is how a
 * graceful shutdown hands a request back (RFC 9113, section 8.7).
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from 'node:http2';
import { Agent, type RequestOptions, request } from 'node:https';
import type { Readable, Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { connect as connectTls, createSecureContext, type SecureContext, type TLSSocket } from 'node:tls';
import { sleep } from '../../lib/async/wait.ts';
import type { InstanceIdentity } from './journal.ts';
import { DEADLINE_MS, type Entrance, formatHostName, type SentRequest } from './outcomes.ts';

const UPLOAD_CHUNK = Buffer.alloc(128 * 1024, 'upload');
const UPLOAD_CHUNKS = 4;
const UPLOAD_PAUSE_MS = 80;
const UPLOAD = Buffer.concat(Array.from({ length: UPLOAD_CHUNKS }, () => UPLOAD_CHUNK));
const UPLOAD_DIGEST = createHash('sha256').update(UPLOAD).digest('hex');
/** Shorter than any proxy's idle timeout. */
const IDLE_MS = 4_000;

export type ConnectionKind = 'new' | 'kept-alive' | 'http2';
type RequestKind = 'page' | 'upload' | 'export';

interface Exchange {
  readonly outgoing: Writable;
  readonly response: Promise<{ status: number | undefined; body: Readable }>;
}

export class EntranceClient {
  readonly entrance: Entrance;
  /** The serial numbers of the certificates that the load balancer has presented. */
  readonly serials = new Set<string>();
  readonly options: RequestOptions & { servername: string; secureContext: SecureContext };
  readonly #agent = new Agent({ keepAlive: true, timeout: IDLE_MS });
  #session: ClientHttp2Session | undefined;
  #offersHttp2: boolean | undefined;

  constructor(entrance: Entrance) {
    const name = formatHostName(entrance.service);
    const secureContext = createSecureContext({ ca: entrance.ca });
    this.entrance = entrance;
    this.options = { host: entrance.address, servername: name, headers: { host: name }, secureContext, agent: false };
  }

  async send(id: string, kind: RequestKind, connection: ConnectionKind): Promise<SentRequest> {
    const { service, balancer } = this.entrance;
    const sent = { id, kind, service, balancer, sentMs: Date.now() };
    const signal = AbortSignal.timeout(DEADLINE_MS);
    try {
      const exchange = (): Promise<InstanceIdentity> =>
        this.#exchange(`/${kind}?id=${id}`, kind === 'upload', connection, signal);
      const instance = await exchange().catch((error: Error) => {
        if (!error.message.includes('NGHTTP2_REFUSED_STREAM')) throw error;
        return exchange();
      });
      return { ...sent, endedMs: Date.now(), instance };
    } catch (error) {
      const cause = signal.aborted ? 'timed out' : (error as Error).message;
      return { ...sent, endedMs: Date.now(), error: `${cause} (${connection})` };
    }
  }

  async #exchange(
    path: string,
    isUpload: boolean,
    connection: ConnectionKind,
    signal: AbortSignal,
  ): Promise<InstanceIdentity> {
    const method = isUpload ? 'POST' : 'GET';
    const headers = isUpload ? { 'content-length': UPLOAD.length } : {};
    if (connection === 'http2') this.#offersHttp2 ??= await this.#negotiate(signal);
    const { outgoing, response } =
      connection === 'http2' && this.#offersHttp2
        ? this.#openHttp2({ ':method': method, ':path': path, ...headers }, signal)
        : this.#openHttp1({ method, path, headers, signal, agent: connection === 'new' ? false : this.#agent });
    outgoing.on('error', () => {});
    if (isUpload) void upload(outgoing);
    else outgoing.end();
    const { status, body } = await response;
    const answer = await text(body);
    if (status !== 200) throw new Error(`status ${status}`);
    const { instance, digest } = JSON.parse(answer) as { instance: InstanceIdentity; digest?: string };
    if (isUpload && digest !== UPLOAD_DIGEST) throw new Error('the upload was corrupted');
    return instance;
  }

  /** Like a browser, the client falls back to HTTP/1.1 if the load balancer does not offer HTTP/2. */
  async #negotiate(signal: AbortSignal): Promise<boolean> {
    const { servername, secureContext } = this.options;
    const target = { host: this.entrance.address, port: 443, servername, secureContext };
    const socket = connectTls({ ...target, ALPNProtocols: ['h2', 'http/1.1'] });
    try {
      await once(socket, 'secureConnect', { signal });
      return socket.alpnProtocol === 'h2';
    } finally {
      socket.destroy();
    }
  }

  #openHttp1(options: RequestOptions): Exchange {
    const outgoing = request({ ...this.options, ...options, headers: { ...this.options.headers, ...options.headers } });
    const response = (once(outgoing, 'response') as Promise<[IncomingMessage]>).then(([body]) => {
      if (options.agent === false) this.serials.add((body.socket as TLSSocket).getPeerCertificate().serialNumber);
      return { status: body.statusCode, body };
    });
    return { outgoing, response };
  }

  #openHttp2(headers: Record<string, string | number | undefined>, signal: AbortSignal): Exchange {
    const { servername, secureContext } = this.options;
    // After a GOAWAY frame, the session is closed to new requests but finishes its open ones.
    if (this.#session === undefined || this.#session.closed || this.#session.destroyed)
      this.#session = connect(`https://${this.entrance.address}`, { servername, secureContext }).on('error', () => {});
    const stream = this.#session.request({ ':authority': servername, ...headers }, { signal });
    const response = new Promise<IncomingHttpHeaders>((resolve, reject) => {
      stream.on('response', resolve).on('error', reject);
      stream.on('close', () => reject(new Error(`the stream closed with code ${stream.rstCode}`)));
    }).then((received) => ({ status: Number(received[':status']), body: stream }));
    return { outgoing: stream, response };
  }
}

async function upload(outgoing: Writable): Promise<void> {
  for (let chunk = 1; chunk < UPLOAD_CHUNKS; chunk++) {
    outgoing.write(UPLOAD_CHUNK);
    await sleep(UPLOAD_PAUSE_MS);
  }
  outgoing.end(UPLOAD_CHUNK);
}

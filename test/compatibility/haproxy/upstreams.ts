/**
 * Upstream servers that accept any transport and report how HAProxy connected, which HAProxy's own tables do not show.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { createSecureContext, type SecureContext, TLSSocket } from 'node:tls';
import type { LeafCertificate } from '../../server/transport/tls/certificate-authority.ts';

const TLS_HANDSHAKE = 0x16;

export class Upstreams {
  /** The latest health check, keyed by `node/server`. */
  readonly checks = new Map<string, string>();
  readonly #context: SecureContext;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();

  constructor(leaf: LeafCertificate) {
    this.#context = createSecureContext(leaf);
  }

  /** Returns the port. The response to `/hold` never ends. */
  listen(host: string): Promise<number> {
    return this.#listen(host, (socket) => this.#accept(socket, [`at ${socket.localAddress}:${socket.localPort}`]));
  }

  /** Starts an agent-check responder that halves the weight, and returns its port. */
  listenAsAgent(): Promise<number> {
    return this.#listen('127.0.0.1', (socket) => socket.resume().end('50%\n'));
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  async #listen(host: string, accept: (socket: Socket) => void): Promise<number> {
    const server = createServer((socket) => {
      this.#sockets.add(socket);
      accept(socket.on('error', () => {}).on('close', () => this.#sockets.delete(socket)));
    });
    this.#servers.push(server);
    await once(server.listen(0, host), 'listening');
    return (server.address() as AddressInfo).port;
  }

  /** Unwraps one protocol layer at a time. Assumes that HAProxy sends each header in a single chunk. */
  #accept(socket: Socket, layers: readonly string[]): void {
    socket.once('data', (chunk: Buffer) => {
      const head = chunk.toString('latin1');
      const unwrap = (layer: string, length: number) => {
        this.#accept(socket, [...layers, layer]);
        if (length < chunk.length) socket.emit('data', chunk.subarray(length));
      };
      if (head.startsWith('PROXY ')) unwrap('PROXY v1', head.indexOf('\n') + 1);
      else if (head.startsWith('\r\n\r\n\0')) unwrap('PROXY v2', 16 + chunk.readUInt16BE(14));
      else if (chunk[0] === TLS_HANDSHAKE) this.#acceptTls(socket, chunk, layers);
      else this.#respond(socket, head, layers.join(', '));
    });
  }

  #acceptTls(socket: Socket, hello: Buffer, layers: readonly string[]): void {
    socket.pause().unshift(hello);
    const tls = new TLSSocket(socket, { isServer: true, secureContext: this.#context, requestCert: true });
    tls.on('error', () => {});
    tls.once('data', (chunk: Buffer) => {
      const client = tls.getPeerX509Certificate()?.subject;
      const details = [tls.getProtocol(), tls.getCipher().name, `SNI ${tls.servername}`, `client ${client}`];
      this.#respond(tls, chunk.toString('latin1'), [...layers, ...details].join(', '));
    });
  }

  #respond(socket: Socket, head: string, description: string): void {
    const [, server, node] = /name=web\/([^;]+); node=([^;]+)/.exec(head) ?? [];
    if (server !== undefined) this.checks.set(`${node}/${server}`, description);
    const body = `${/^x-name: (.*)\r$/m.exec(head)?.[1]} ${description}`;
    const start = 'HTTP/1.1 200 OK\r\nconnection: close\r\n';
    if (head.startsWith('GET /hold ')) socket.write(`${start}\r\n${body}`);
    else socket.end(`${start}content-length: ${body.length}\r\n\r\n${body}`);
  }
}

/** A client of one routed host, with the same interface for HTTP/1.1, HTTPS and HTTP/2. */
import { once } from 'node:events';
import { Agent, request as httpRequest, type OutgoingHttpHeaders } from 'node:http';
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import type { Readable, Writable } from 'node:stream';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import type { Balancer } from './balancer.ts';

export const PROTOCOLS = ['HTTP/1.1', 'HTTPS', 'HTTP/2'] as const;
export type Protocol = (typeof PROTOCOLS)[number];

export interface Call {
  readonly method?: string;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: Buffer;
  /** Sends the body without a length. */
  readonly isChunked?: boolean;
  readonly protocol?: Protocol;
  /** Not for HTTP/2. */
  readonly localAddress?: string;
  /** Keeps requests on one connection. See {@link Visitor.connect}. */
  readonly agent?: Agent | ClientHttp2Session;
}

export interface Outcome {
  /** The error message if the exchange broke off. */
  readonly status: number | string;
  readonly text: string;
}

export interface Exchange {
  readonly upload: Writable;
  /** The part of the response body that has arrived so far. */
  readonly read: () => string;
  readonly outcome: Promise<Outcome>;
}

export class Visitor {
  readonly host: string;
  readonly #balancer: Balancer;

  constructor(balancer: Balancer, host: string) {
    this.#balancer = balancer;
    this.host = host;
  }

  /** Caddy uses its own CA. The conformance suite verifies certificate chains. */
  get #tls() {
    return { host: '127.0.0.1', port: this.#balancer.httpsPort, servername: this.host, rejectUnauthorized: false };
  }

  /** Sends the headers. The caller writes and ends the body. */
  open(
    path: string,
    { method = 'GET', headers, protocol = 'HTTP/1.1', agent, localAddress }: Call = {},
    hasNoBody = false,
  ): Exchange {
    let text = '';
    let upload!: Writable;
    const outcome = new Promise<Outcome>((resolve) => {
      const fail = ({ message }: Error) => resolve({ status: message, text });
      const receive = (status: number, body: Readable) => {
        body.on('data', (chunk) => {
          text += chunk;
        });
        body.on('error', fail).on('end', () => resolve({ status, text }));
      };
      if (protocol === 'HTTP/2') {
        const all = { ':method': method, ':path': path, ':authority': this.host, ...headers };
        const session = agent === undefined || agent instanceof Agent ? this.connectHttp2() : agent;
        const stream = session.request(all, { endStream: hasNoBody });
        upload = stream.on('response', (response) => receive(response[':status']!, stream)).on('error', fail);
        return;
      }
      // With `Connection: close`, which is the default without an agent, proxies take different code paths than for browsers.
      const all = { connection: 'keep-alive', ...headers, host: headers?.host ?? this.host };
      const options = { method, path, headers: all, localAddress, agent: agent instanceof Agent && agent };
      const call =
        protocol === 'HTTPS'
          ? httpsRequest({ ...this.#tls, ...options })
          : httpRequest({ host: '127.0.0.1', port: this.#balancer.httpPort, ...options });
      upload = call.on('response', (response) => receive(response.statusCode!, response)).on('error', fail);
      if (agent === undefined) onTestFinished(() => void call.destroy());
    });
    return { upload, read: () => text, outcome };
  }

  /** Sends a whole request, without waiting for the response. */
  begin(path: string, call: Call = {}): Exchange {
    const { body, isChunked, headers } = call;
    const chunked = call.protocol === 'HTTP/2' ? {} : { 'transfer-encoding': 'chunked' };
    const framing = body && (isChunked ? chunked : { 'content-length': body.length });
    const exchange = this.open(path, { ...call, headers: { ...framing, ...headers } }, body === undefined);
    exchange.upload.end(body);
    return exchange;
  }

  send(path: string, call: Call = {}): Promise<Outcome> {
    return this.begin(path, call).outcome;
  }

  async readStatus(path: string, call: Call = {}): Promise<Outcome['status']> {
    return (await this.send(path, call)).status;
  }

  /** Returns the settings that keep calls on one connection, and therefore on one of the proxy's workers. */
  connect(protocol: Protocol = 'HTTP/1.1'): Call {
    if (protocol === 'HTTP/2') return { protocol, agent: this.connectHttp2() };
    const agent = new (protocol === 'HTTPS' ? HttpsAgent : Agent)({ keepAlive: true, maxSockets: 1 });
    onTestFinished(() => agent.destroy());
    return { protocol, agent };
  }

  connectHttp2(): ClientHttp2Session {
    const createConnection = () => connectTls({ ...this.#tls, ALPNProtocols: ['h2'] });
    // Each stream reports the session's error too.
    const session = connectHttp2(`https://${this.host}`, { createConnection }).on('error', () => {});
    onTestFinished(() => session.destroy());
    return session;
  }

  async shakeHands(): Promise<TLSSocket> {
    const socket = connectTls({ ...this.#tls, ALPNProtocols: ['h2', 'http/1.1'] });
    onTestFinished(() => void socket.destroy());
    await once(socket, 'secureConnect');
    return socket.on('error', () => {});
  }

  async openWebSocket(protocol: Protocol = 'HTTP/1.1'): Promise<WebSocket> {
    const { httpPort, httpsPort } = this.#balancer;
    const url = protocol === 'HTTPS' ? `wss://127.0.0.1:${httpsPort}/` : `ws://127.0.0.1:${httpPort}/`;
    const socket = new WebSocket(url, { ...this.#tls, headers: { host: this.host } });
    onTestFinished(() => socket.terminate());
    await once(socket, 'open');
    return socket.on('error', () => {});
  }
}

/** Returns the application's echo of `message`, or 'closed'. */
export function echo(socket: WebSocket, message: string): Promise<string> {
  return new Promise((resolve) => {
    socket.once('message', (reply: Buffer) => resolve(reply.toString())).once('close', () => resolve('closed'));
    socket.send(message, (error) => error && resolve('closed'));
  });
}

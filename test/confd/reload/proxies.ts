/**
 * Real proxies for `confirm_reload` tests. They respond to every request with the `answer` field of the JSON value at
 * `/app/state`.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { get } from 'node:http';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { afterEach } from 'vitest';

const STATE_DECLARATION = '{{$state := json (getv "/app/state")}}';

/** `extra` adds directives to the server block. */
export const nginxTemplate = (port: number): string => `${STATE_DECLARATION}events {}
http {
  access_log off;
  server { listen 127.0.0.1:${port}; {{$state.extra}} return 200 "{{$state.answer}}"; }
}
`;

/** `extra` adds a line to the frontend. Changing `/app/weight` does not require a reload. */
export const haproxyTemplate = (port: number, socket: string): string => `${STATE_DECLARATION}global
  stats socket ${socket} mode 600 level admin
defaults
  mode http
  timeout connect 10s
  timeout client 30s
  timeout server 30s
frontend http
  bind 127.0.0.1:${port}
  {{$state.extra}}
  http-request return status 200 content-type text/plain string {{$state.answer}}
backend web
  balance roundrobin
  server a 127.0.0.1:1 weight {{getv "/app/weight" "1"}}
`;

/** Uses a new connection so that a draining worker cannot respond. Resolves to undefined on error. */
export function fetchBody(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    get({ host: '127.0.0.1', port, agent: false }, (response) => {
      response.toArray().then(
        (chunks) => resolve(chunks.join('')),
        () => resolve(undefined),
      );
    }).on('error', () => resolve(undefined));
  });
}

/** Starts proxy processes and listeners, and stops them after each test. */
export class Proxies {
  readonly #processes: ChildProcess[] = [];
  readonly #servers: Server[] = [];

  constructor() {
    afterEach(async () => {
      await Promise.all(this.#processes.splice(0).flatMap((child) => (child.kill() ? once(child, 'exit') : [])));
      for (const server of this.#servers.splice(0)) server.close();
    });
  }

  /** If `log` is omitted, stderr is a pipe. */
  start([program, ...args]: readonly string[], log?: string): ChildProcess {
    const stderr = log === undefined ? 'pipe' : openSync(log, 'a');
    const child = spawn(program!, args, { stdio: ['ignore', 'ignore', stderr] });
    if (stderr !== 'pipe') closeSync(stderr);
    this.#processes.push(child);
    return child;
  }

  /** A configuration that listens on this port passes the proxy's check, but the running proxy rejects it. */
  async occupyPort(): Promise<{ port: number; release: () => void }> {
    const server = createServer().listen(0, '127.0.0.1');
    this.#servers.push(server);
    await once(server, 'listening');
    return { port: (server.address() as AddressInfo).port, release: () => void server.close() };
  }
}

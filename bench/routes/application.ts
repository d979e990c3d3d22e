/** The application behind every route, and the numbered services and hosts that lead to it. */
import { writeFile } from 'node:fs/promises';
import { get as getHttp } from 'node:http';
import { get as getHttps } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { steadyPort } from '../support/ports.ts';
import { startProgram } from '../support/programs.ts';
import { TRIAL_DIRECTORY } from './trial.ts';

export const APPLICATION_BODY = 'application';
const ADDRESS_HEADER = 'x-address';
/** Every proxy gets the same key exchange, whatever this host's OpenSSL prefers. P-384 would cost several times as much. */
const TLS_OPTIONS = { ecdhCurve: 'X25519', rejectUnauthorized: false };
/** A proxy that is reloading may queue a request for seconds. */
const REQUEST_TIMEOUT_MS = 10_000;

/** Padded to the five digits of the largest count, so that the last host also sorts last. */
export const formatService = (n: number): string => `site${String(n).padStart(5, '0')}`;
export const formatHost = (n: number): string => `${formatService(n)}.example.test`;

/** The nginx flags that keep its PID file and relative paths in the trial's directory. */
export function buildNginxFlags(name: string): string[] {
  return ['-e', 'stderr', '-p', TRIAL_DIRECTORY, '-g', `pid ${name}.pid;`];
}

/** Returns the port, which is open on every loopback address. nginx is the application because it leaves the most CPU time to the proxy. */
export async function startApplication(): Promise<number> {
  const port = await steadyPort();
  const file = join(TRIAL_DIRECTORY, 'application.conf');
  const tempPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  await writeFile(
    file,
    `daemon off;
error_log stderr crit;
worker_rlimit_nofile 8192;
events { worker_connections 8192; }
http {
  access_log off;
  keepalive_requests 1000000;
  ${tempPaths.join(' ')}
  server { listen ${port} backlog=4096; add_header ${ADDRESS_HEADER} $server_addr; return 200 ${APPLICATION_BODY}; }
}
`,
  );
  await startProgram('nginx', [...buildNginxFlags('application'), '-c', file]);
  return port;
}

export interface ProxyPort {
  readonly port: number;
  readonly https?: boolean | undefined;
}

/** Whether a new connection reaches the application, at `address` if given. A proxy's own 200 response does not count. */
export function isServed({ port, https }: ProxyPort, host: string, address?: string): Promise<boolean> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const options = { host: '127.0.0.1', port, headers: { host }, agent: false, signal, ...TLS_OPTIONS };
    (https ? getHttps : getHttp)(options, (response) => {
      const isExpected = response.statusCode === 200 && [undefined, response.headers[ADDRESS_HEADER]].includes(address);
      text(response).then(
        (body) => resolve(isExpected && body === APPLICATION_BODY),
        () => resolve(false),
      );
    }).on('error', () => resolve(false));
  });
}

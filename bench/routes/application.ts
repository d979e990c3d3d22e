/** The application behind every route, and the numbered services and hosts that lead to it. */
import { writeFile } from 'node:fs/promises';
import { get } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { steadyPort } from '../support/ports.ts';
import { startProgram } from '../support/programs.ts';
import { TRIAL_DIRECTORY } from './trial.ts';

export const APPLICATION_BODY = 'application';
/** A proxy that is reloading may queue a request for seconds. */
const REQUEST_TIMEOUT_MS = 10_000;

/** Padded to the five digits of the largest count, so that the last host also sorts last. */
export const formatService = (n: number): string => `site${String(n).padStart(5, '0')}`;
export const formatHost = (n: number): string => `${formatService(n)}.example.test`;

/** The nginx flags that keep its PID file and relative paths in the trial's directory. */
export function buildNginxFlags(name: string): string[] {
  return ['-e', 'stderr', '-p', TRIAL_DIRECTORY, '-g', `pid ${name}.pid;`];
}

/** Returns the port. nginx is the application because it leaves the most CPU time to the proxy. */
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
  server { listen 127.0.0.1:${port} backlog=4096; return 200 ${APPLICATION_BODY}; }
}
`,
  );
  await startProgram('nginx', [...buildNginxFlags('application'), '-c', file]);
  return port;
}

/** Whether a new connection to `port` reaches the application. A proxy's own 200 response does not count. */
export function isServed(port: number, host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    get({ host: '127.0.0.1', port, headers: { host }, agent: false, signal }, (response) => {
      text(response).then(
        (body) => resolve(response.statusCode === 200 && body === APPLICATION_BODY),
        () => resolve(false),
      );
    }).on('error', () => resolve(false));
  });
}

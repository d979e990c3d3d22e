/** Runs Pebble, the test CA from Let's Encrypt. It really validates challenges. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { vi } from 'vitest';
import { createHttpsTransport } from '../../lib/acme/transport.ts';
import { issueCertificate } from '../../server/transport/tls/issue.ts';
import { freePort } from './ports.ts';
import { startWildcardDns, type WildcardDns } from './wildcard-dns.ts';

const START_TIMEOUT_MS = 30_000;

export interface PebbleOptions {
  /** The port on which Pebble fetches HTTP-01 challenges. */
  readonly httpPort: number;
  /** An address in the test's network namespace at which booted hosts reach the API. Defaults to loopback only. */
  readonly address?: string;
  /** Defaults to 90 days. */
  readonly lifetimeSeconds?: number;
  /** The share of valid nonces to reject. Defaults to 0. */
  readonly nonceRejectionPercent?: number;
  /** The share of orders that reuse a valid authorization. Defaults to 0. */
  readonly authorizationReusePercent?: number;
  /** The Retry-After of unfinished orders and authorizations. Defaults to 0. */
  readonly retryAfterSeconds?: number;
  /** Replaces {@link Pebble.dns}, as `address:port`. */
  readonly dnsServer?: string;
  /** If set, accounts need a binding with one of these base64url keys, by key ID. */
  readonly macKeys?: Readonly<Record<string, string>>;
}

export interface Pebble {
  readonly directory: string;
  /** The CA of Pebble's API, as a file and as PEM text. It survives restarts. */
  readonly caFile: string;
  readonly ca: string;
  /** Pebble's name server. */
  readonly dns: WildcardDns;
  /** The root of the certificates that Pebble issues, in PEM format. Each restart creates a new one. */
  readonly root: string;
  /** The log and the counts span restarts, and can lag a response by a moment. */
  readonly log: readonly string[];
  countOrders(): number;
  countCertificates(): number;
  /** `Valid` or `Revoked`. */
  readStatus(serialNumber: string): Promise<string>;
  pause(): void;
  resume(): void;
  /** Keeps the ports. Pebble forgets all accounts, orders and certificates. */
  restart(): Promise<void>;
  /** Unlike `stop`, keeps the CA file and the DNS server. */
  kill(): Promise<void>;
  stop(): Promise<void>;
}

/** `program` is the path of the `pebble` peer. */
export async function startPebble(program: string, options: PebbleOptions): Promise<Pebble> {
  const folder = mkdtempSync(join(tmpdir(), 'roster-pebble-'));
  const ports = { api: await freePort(), management: await freePort(), tls: await freePort() };
  const ca = await writeFiles(folder, ports, options);
  const dns = await startWildcardDns();
  const formatDirectory = (address = '127.0.0.1'): string => `https://${address}:${ports.api}/dir`;
  const log: string[] = [];
  const countLines = (text: string): number => log.filter((line) => line.includes(text)).length;
  let child: ChildProcess;
  let closed: Promise<unknown>;
  let root = '';

  async function launch(): Promise<void> {
    child = spawn(program, ['-config', 'pebble.json', '-dnsserver', options.dnsServer ?? dns.address], {
      cwd: folder,
      stdio: ['ignore', 'pipe', 'pipe'],
      env: {
        PEBBLE_VA_NOSLEEP: '1',
        PEBBLE_WFE_NONCEREJECT: String(options.nonceRejectionPercent ?? 0),
        PEBBLE_AUTHZREUSE: String(options.authorizationReusePercent ?? 0),
      },
    });
    closed = once(child, 'close').catch((error: unknown) => log.push(String(error)));
    for (const input of [child.stdout!, child.stderr!]) createInterface({ input }).on('line', (line) => log.push(line));
    const ready = vi.waitFor(
      async () => {
        await download(formatDirectory(), ca);
        return download(`https://127.0.0.1:${ports.management}/roots/0`, ca);
      },
      { timeout: START_TIMEOUT_MS, interval: 20 },
    );
    root = await ready.catch((cause: unknown) => {
      throw new Error(`Pebble did not start:\n${log.join('\n')}`, { cause });
    });
  }

  async function kill(): Promise<void> {
    child.kill('SIGKILL');
    await closed;
  }

  let stopped: Promise<void> | undefined;
  const stop = (): Promise<void> =>
    (stopped ??= kill().then(() => {
      rmSync(folder, { recursive: true, force: true });
      return dns.stop();
    }));

  try {
    await launch();
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    directory: formatDirectory(options.address),
    caFile: join(folder, 'ca.pem'),
    ca,
    dns,
    get root() {
      return root;
    },
    log,
    countOrders: () => countLines('Added order '),
    countCertificates: () => countLines('Issued certificate serial '),
    readStatus: async (serial) =>
      JSON.parse(await download(`https://127.0.0.1:${ports.management}/cert-status-by-serial/${serial}`, ca)).Status,
    pause: () => void child.kill('SIGSTOP'),
    resume: () => void child.kill('SIGCONT'),
    restart: () => kill().then(launch),
    kill,
    stop,
  };
}

/** Returns the CA of the API. */
async function writeFiles(
  folder: string,
  ports: Record<'api' | 'management' | 'tls', number>,
  { httpPort, address, lifetimeSeconds = 90 * 86_400, retryAfterSeconds = 0, macKeys }: PebbleOptions,
): Promise<string> {
  const ca = await issueCertificate({ subject: { CN: 'Pebble API CA' }, usage: 'ca', validityDays: 7 });
  const hosts = ['127.0.0.1', 'localhost', ...(address === undefined ? [] : [address])];
  const api = await issueCertificate({ subject: { CN: 'Pebble' }, usage: ['serverAuth'], hosts, validityDays: 7 }, ca);
  const pebble = {
    listenAddress: `${address === undefined ? '127.0.0.1' : '0.0.0.0'}:${ports.api}`,
    managementListenAddress: `127.0.0.1:${ports.management}`,
    certificate: 'api.pem',
    privateKey: 'api.key',
    httpPort,
    tlsPort: ports.tls,
    externalAccountBindingRequired: macKeys !== undefined,
    externalAccountMACKeys: macKeys,
    keyAlgorithm: 'ecdsa',
    retryAfter: { authz: retryAfterSeconds, order: retryAfterSeconds },
    profiles: { default: { description: 'default', validityPeriod: lifetimeSeconds } },
  };
  const files = {
    'ca.pem': ca.cert,
    'api.pem': api.cert,
    'api.key': api.key,
    'pebble.json': JSON.stringify({ pebble }),
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  return ca.cert;
}

async function download(url: string, ca: string): Promise<string> {
  const signal = AbortSignal.timeout(START_TIMEOUT_MS);
  const { status, body } = await createHttpsTransport(ca)({
    method: 'GET',
    url,
    headers: { 'user-agent': 'test' },
    signal,
  });
  if (status !== 200) throw new Error(`${url} responded with status ${status}`);
  return body;
}

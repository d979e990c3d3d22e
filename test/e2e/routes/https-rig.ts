/** Two load balancers that share a store and a key file, behind a TCP balancer through which Pebble reaches them. */
import type { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import type { CertificateReport } from '../../../model/certificate-report.ts';
import { type Pebble, type PebbleOptions, startPebble } from '../../support/pebble.ts';
import { Balancer, until as poll, type Store } from './balancer.ts';
import type { Build } from './builds.ts';

/** Handshakes are too expensive to repeat at the usual interval. */
export const until = <T>(assertion: () => T | Promise<T>): Promise<T> => poll(assertion, 250);

type RigOptions = Partial<PebbleOptions> & { readonly store?: Store };

export class HttpsRig {
  readonly balancers: readonly [Balancer, Balancer];
  readonly keyText = SecretKeys.generateKeyLine('k1');
  pebble!: Pebble;
  /** The load balancer that receives the challenges. */
  target: Balancer;
  readonly #front = createServer((socket) => {
    const upstream = connect(this.target.httpPort, '127.0.0.1');
    for (const each of [socket, upstream]) each.on('error', () => [socket, upstream].map((end) => end.destroy()));
    socket.pipe(upstream).pipe(socket);
  });

  constructor({ proxy, program }: Build) {
    this.balancers = [new Balancer(proxy, program, 'lb1'), new Balancer(proxy, program, 'lb2')];
    [this.target] = this.balancers;
  }

  get keyFile(): string {
    return join(this.balancers[0].directory, 'lb.key');
  }

  get acmeFlags(): string[] {
    const { directory, caFile } = this.pebble;
    const flags = { email: 'ops@example.com', domain: 'example.com,shop.localhost', directory, 'ca-file': caFile };
    // The test challenge would go to port 80.
    return [...Object.entries(flags).map(([name, value]) => `--acme-${name}=${value}`), '--acme-skip-check'];
  }

  /** Starts Pebble only if its program is given. The caller stops its own `store`. */
  async open(pebble?: string, { store, ...options }: RigOptions = {}): Promise<void> {
    const [first, second] = this.balancers;
    await first.open(store);
    await second.open(first.store);
    await writeFile(this.keyFile, this.keyText, { mode: 0o600 });
    if (pebble === undefined) return;
    await once(this.#front.listen(0, '127.0.0.1'), 'listening');
    this.pebble = await startPebble(pebble, { httpPort: (this.#front.address() as AddressInfo).port, ...options });
  }

  async start(flags: readonly string[] = [], keepState = false): Promise<void> {
    await Promise.all(
      this.balancers.map((each) => each.start([`--secret-key-file=${this.keyFile}`, ...flags], keepState)),
    );
  }

  async close(): Promise<void> {
    this.#front.close();
    await Promise.all([this.pebble?.stop(), this.balancers[0].stopRenderer(), this.balancers[1].close()]);
    await this.balancers[0].close();
  }
}

export async function readCertificateReport(balancer: Balancer): Promise<CertificateReport | undefined> {
  return (await balancer.readReport())?.routing?.certificates;
}

/** Returns `STATE SOURCE` by name. */
export async function readStates(balancer: Balancer): Promise<Record<string, string>> {
  const { entries = [] } = (await readCertificateReport(balancer)) ?? {};
  return Object.fromEntries(entries.map(({ name, state, source = '-' }) => [name, `${state} ${source}`]));
}

/** Verifies the certificate only if `ca` is given. */
export async function handshake({ httpsPort }: Balancer, servername: string, ca?: string): Promise<X509Certificate> {
  const socket = connectTls({
    host: '127.0.0.1',
    port: httpsPort,
    servername,
    ca,
    rejectUnauthorized: ca !== undefined,
  });
  try {
    await once(socket, 'secureConnect');
    return socket.getPeerX509Certificate()!;
  } finally {
    socket.destroy();
  }
}

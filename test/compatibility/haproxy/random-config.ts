/** Generates an HAProxy configuration and random changes to the servers in its `web` backend. */
import type { Prng } from '../../../core/util/prng.ts';
import { BIND, GLOBAL_SECTION } from './process.ts';

export interface Environment {
  readonly addresses: readonly string[];
  /** Port of an upstream on 127.0.0.1 that is not in `addresses`. */
  readonly checkPort: number;
  readonly agentPort: number;
  /** Contains ca.pem and client.pem. */
  readonly tlsDirectory: string;
}

interface ServerLine {
  address: string;
  weight: string;
  options: string;
}

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f'];
const WEIGHTS = ['', '', 'weight 0', 'weight 8', 'weight 256', 'weight 4 weight 30'];
/**
 * Included in every `defaults` section that has no parent. The intervals are short so that server states settle
 * quickly, but `inter` also limits the TLS handshake. Session reuse is off because it would make a check's SNI depend
 * on earlier requests.
 */
const BASE_DEFAULTS = `  mode http
  timeout connect 5s
  timeout check 5s
  timeout client 1m
  timeout server 1m
  retries 0
  default-server inter 500ms fastinter 20ms downinter 200ms agent-inter 500ms no-ssl-reuse`;

export class RandomConfig {
  /** Whether the same request always reaches the same server. */
  readonly isDeterministic: boolean;
  readonly #random: Prng;
  readonly #environment: Environment;
  readonly #configHeader: string;
  /** Inserted between servers `c` and `d`. */
  readonly #interleavedConfig: string;
  /** Option sets to pick from. Kept small so that a removed server is often re-added with the same options. */
  readonly #profiles: readonly string[];
  readonly #servers = new Map<string, ServerLine>();

  constructor(random: Prng, environment: Environment) {
    this.#random = random;
    this.#environment = environment;
    const ordered = this.#pickRarely(['first', 'uri', 'uri\n  hash-type consistent']);
    const hasOnlyBackups = random.int(6) === 0;
    const allBackups = hasOnlyBackups ? '' : this.#pick(['', 'option allbackups', 'option allbackups']);
    this.isDeterministic = ordered !== '' || hasOnlyBackups;
    this.#profiles = [1, 2].map(() => `${this.#pickOptions()} ${hasOnlyBackups ? 'backup' : ''}`);
    this.#interleavedConfig = this.#pick(['', `  default-server ${this.#pickOptions()}`]);
    this.#configHeader = `${GLOBAL_SECTION}
  max-spread-checks 10ms
  ca-base ${environment.tlsDirectory}
  crt-base ${environment.tlsDirectory}
  ${this.#pick(['', 'ssl-default-server-options ssl-max-ver TLSv1.2'])}
  ${this.#pick(['', 'ssl-default-server-ciphersuites TLS_CHACHA20_POLY1305_SHA256'])}
defaults parent
${BASE_DEFAULTS}
  default-server ${this.#pickOptions()}
defaults child from parent
  default-server ${this.#pickOptions()}
defaults
${BASE_DEFAULTS}
  default-server ${this.#pick(['', this.#pickOptions()])}
frontend front
  ${BIND}
  default_backend web
backend certificates
  server loaded 127.0.0.1:1 disabled ssl ca-file ca.pem crt client.pem
backend web ${this.#pick(['', 'from parent', 'from child'])} # the backend under test
  balance ${ordered || this.#pick(['roundrobin', 'leastconn', 'random'])}
  ${allBackups}
  ${this.#pickRarely(['cookie id insert dynamic\n  dynamic-cookie-key secret', 'cookie id insert'])}
  option httpchk
  http-check send-state
  http-send-name-header x-name
  use-server %[req.hdr(x-server)] if { req.hdr(x-server) -m found }
  default-server ${this.#pick(['', 'check', `check ${this.#pickOptions()}`])}`;
    for (const name of NAMES) if (random.int(2) === 0) this.#add(name);
  }

  get names(): string[] {
    return [...this.#servers.keys()];
  }

  get text(): string {
    const lines = NAMES.flatMap((name) => {
      const server = this.#servers.get(name);
      const line = server && `  server ${name} ${server.address} ${server.options} ${server.weight}`;
      return [line ?? '', name === 'c' ? this.#interleavedConfig : ''];
    });
    return [this.#configHeader, ...lines, ''].join('\n').replace(/\n\s*\n/g, '\n');
  }

  /** Changes one or two servers. */
  change(): void {
    for (let count = 1 + this.#random.int(2); count > 0; count--) {
      const name = this.#pick(NAMES);
      const server = this.#servers.get(name);
      const action = this.#pick(['remove', 'remove', 'remove', 'move', 'move', 'weigh', 'weigh', 'replace']);
      if (server === undefined || action === 'replace') this.#add(name);
      else if (action === 'remove') this.#servers.delete(name);
      else if (action === 'move') server.address = this.#pick(this.#environment.addresses);
      else server.weight = this.#pick(WEIGHTS);
    }
  }

  #add(name: string): void {
    const address = this.#pick(this.#environment.addresses);
    this.#servers.set(name, { address, weight: this.#pick(WEIGHTS), options: this.#pick(this.#profiles) });
  }

  #pickOptions(): string {
    const { checkPort, agentPort } = this.#environment;
    const verified = 'ssl verify required ca-file ca.pem verifyhost localhost';
    const common = [
      'check',
      'no-check',
      'backup',
      'no-backup',
      'weight 100',
      'maxconn 7 maxqueue 3',
      'rise 1 fall 2',
      `addr 127.0.0.1 port ${checkPort}`,
      'observe layer4',
      'init-addr none',
      'ssl verify none',
      verified,
      `${verified} crt client.pem`,
      'no-ssl',
      'check-ssl verify none',
      'sni str(localhost)',
      'check-sni localhost',
      'ssl-max-ver TLSv1.2 ciphers ECDHE-ECDSA-AES128-GCM-SHA256',
      'send-proxy',
      'send-proxy-v2',
      'pool-max-conn 3 pool-purge-delay 1s',
      'no-agent-check',
      ...[1, 2].map(() => `agent-check agent-addr 127.0.0.1 agent-port ${agentPort}`),
    ];
    const unsupported = ['disabled', 'slowstart 1m', 'cookie one', 'no-check-ssl', 'no-send-proxy', 'sni "str(a)"'];
    const options = Array.from({ length: this.#random.int(4) }, () => this.#pick(common));
    return [...options, this.#pickRarely(unsupported, 25)].join(' ');
  }

  #pickRarely(choices: readonly string[], odds = 10): string {
    return this.#random.int(odds) === 0 ? this.#pick(choices) : '';
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.int(choices.length)]!;
  }
}

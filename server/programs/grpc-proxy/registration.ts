/**
 * `--resolver-prefix`: keeps this proxy registered under a key prefix while it runs, and lists the registered proxies
 * (etcd: clientv3/naming/endpoints). The registration has its own lease.
 */
import { Client, type ClientOptions } from '../../../client/etcd/client.ts';
import { ManagedKeys } from '../../../client/presence/kept-keys.ts';
import type { DesiredKeys } from '../../../client/presence/lease-writer.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import type { KeyValue, Member } from '../../../core/wire/messages.ts';
import { Backoff } from '../../../lib/async/wait.ts';
import type { Logger } from '../../../lib/log/log.ts';
import { parseObjectOrEmpty } from '../../../model/json.ts';

export interface RegistrationOptions {
  readonly client: ClientOptions;
  /** Each proxy has its own key under this prefix. */
  readonly prefix: string;
  /** The address at which clients reach this proxy. */
  readonly address: string;
  /** The name of this proxy in member lists. */
  readonly name: string;
  readonly ttlSeconds: number;
  readonly log: Logger;
}

const RETRY_MIN_MS = 1_000;
const RETRY_MAX_MS = 5_000;

export class ProxyRegistration extends ManagedKeys {
  protected override readonly title = 'this proxy';
  readonly #prefix: string;
  readonly #desiredKeys: DesiredKeys;
  readonly #client: Client;

  constructor(options: RegistrationOptions) {
    const { ttlSeconds, prefix, address, name, log } = options;
    const key = `${prefix}/${address}`;
    const value = JSON.stringify({ Op: 0, Addr: address, Metadata: JSON.stringify({ name }) });
    const client = new Client(options.client);
    super(client, { ttlSeconds }, { allowWriteOnly: true, backoff: new Backoff(RETRY_MIN_MS, RETRY_MAX_MS) });
    this.#prefix = prefix;
    this.#desiredKeys = new Map([[key, Buffer.from(value)]]);
    this.#client = client;
    this.on('written', () => log.info({ key }, 'registered under the resolver prefix'));
    this.on('problem', ({ cause }) => {
      log.warn({ key, error: cause }, 'cannot register under the resolver prefix; retrying');
    });
    this.reconcile();
  }

  /** All registered proxies. Rejects with a RosterError. */
  async members(): Promise<Member[]> {
    const { kvs } = await this.#client.getPrefix(`${this.#prefix}/`);
    return kvs.flatMap((kv) => parseProxyMember(kv) ?? []);
  }

  /** Removes this proxy's registration. */
  override async close(): Promise<void> {
    await super.close();
    this.#client.close();
  }

  protected override wanted(): DesiredKeys {
    return this.#desiredKeys;
  }
}

/** Returns undefined if the value is not a registration. */
function parseProxyMember(kv: KeyValue): Member | undefined {
  const { Addr: address, Metadata: metadata } = parseObjectOrEmpty(Buffer.from(kv.value).toString());
  if (typeof address !== 'string') return undefined;
  const name = typeof metadata === 'string' ? parseObjectOrEmpty(metadata).name : undefined;
  return createProxyMember(typeof name === 'string' ? name : byteStringToUtf8(kv.key), address);
}

/** Builds a member list entry for a proxy, which has no ID or peer URLs. */
export function createProxyMember(name: string, address: string): Member {
  return { ID: 0n, name, peerURLs: [], clientURLs: [address], isLearner: false };
}

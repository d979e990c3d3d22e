/**
 * `--resolver-prefix`: registers this proxy under a key prefix of the store while it runs, and lists the registered
 * proxies (etcd: clientv3/naming/endpoints). The registration has a lease of its own.
 */
import { Client, type ClientOptions } from '../../../client/client.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import type { KeyValue, Member } from '../../../core/wire/messages.ts';
import { aborted, sleep } from '../../../lib/host/wait.ts';
import type { Logger } from '../../config/log.ts';

export interface RegistrationOptions {
  readonly client: ClientOptions;
  /** Each proxy has its own key below this prefix. */
  readonly prefix: string;
  /** The address at which clients reach this proxy. */
  readonly address: string;
  /** The name of this proxy in member lists. */
  readonly name: string;
  readonly ttlSeconds: number;
  readonly log: Logger;
}

/** Delay before registering again. */
const RETRY_MS = 1000;

export class Registration {
  readonly #options: RegistrationOptions;
  readonly #client: Client;
  readonly #over = new AbortController();
  readonly #running: Promise<void>;

  constructor(options: RegistrationOptions) {
    this.#options = options;
    this.#client = new Client(options.client);
    this.#running = this.#run(this.#over.signal);
  }

  /** All registered proxies. Rejects with a RosterError. */
  async members(): Promise<Member[]> {
    const { kvs } = await this.#client.getPrefix(`${this.#options.prefix}/`);
    return kvs.flatMap((kv) => memberOf(kv) ?? []);
  }

  /** Removes this proxy's registration. */
  async close(): Promise<void> {
    this.#over.abort();
    await this.#running;
    this.#client.close();
  }

  async #run(over: AbortSignal): Promise<void> {
    const { prefix, address, name, ttlSeconds, log } = this.#options;
    const key = `${prefix}/${address}`;
    const value = JSON.stringify({ Op: 0, Addr: address, Metadata: JSON.stringify({ name }) });
    while (!over.aborted) {
      try {
        const lease = await this.#client.keepLease(ttlSeconds, { signal: over });
        await this.#client.put(key, value, { lease: lease.id, signal: over });
        log.info({ key }, 'registered with the resolver prefix');
        await aborted(AbortSignal.any([over, lease.lost]));
        if (over.aborted) await lease.revoke();
        else log.warn({ key }, 'lost the registration: registering again');
      } catch (error) {
        if (!over.aborted) log.warn({ key, error }, 'cannot register with the resolver prefix: retrying');
      }
      await sleep(RETRY_MS, over);
    }
  }
}

/** Undefined if the value is not a registration. */
function memberOf(kv: KeyValue): Member | undefined {
  const read = (text: string): Record<string, unknown> => {
    try {
      const value: unknown = JSON.parse(text);
      return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {};
    } catch {
      return {};
    }
  };
  const { Addr: address, Metadata: metadata } = read(Buffer.from(kv.value).toString());
  if (typeof address !== 'string') return undefined;
  const name = typeof metadata === 'string' ? read(metadata).name : undefined;
  return proxyMember(typeof name === 'string' ? name : byteStringToUtf8(kv.key), address);
}

/** A proxy as an entry of a member list: it has no id and no peer URLs. */
export function proxyMember(name: string, address: string): Member {
  return { ID: 0n, name, peerURLs: [], clientURLs: [address], isLearner: false };
}

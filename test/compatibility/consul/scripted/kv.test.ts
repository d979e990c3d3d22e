/**
 * Sends the same KV, session, lock and transaction requests to Consul and to the agent, backed by both Roster and etcd.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startStore } from '../../../registrator/store.ts';
import { startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { SCRIPTS, type Step } from './kv-scripts.ts';
import { type ConsulPair, startConsulPair } from './pair.ts';

const program = findPeer('consul');
const etcd = findPeer('etcd');

/** Runs script steps against one implementation, tracking its session IDs and the last indexes of each key. */
class Side {
  readonly #url: string;
  readonly #sessions = new Map<string, string>();
  readonly #indexes = new Map<string, unknown>();

  constructor(url: string) {
    this.#url = url;
  }

  async answer({ method, path, body, session, until }: Step): Promise<object> {
    for (;;) {
      const response = await fetch(`${this.#url}/v1/${this.#filled(path)}`, {
        method,
        ...(body === undefined ? {} : { body: this.#filled(body) }),
        redirect: 'manual',
      });
      const text = (await response.text()).trim();
      if (until !== undefined && text !== until) continue;
      const isJson = response.headers.get('content-type')?.startsWith('application/json');
      const value: unknown = isJson ? JSON.parse(text.replace(/"Flags": ?(\d+)/g, '"Flags":"$1"')) : text;
      if (session !== undefined) {
        this.#sessions.set(session, (value as { ID: string }).ID);
        return { status: response.status };
      }
      return { status: response.status, body: this.#comparable(value, '') };
    }
  }

  #filled(text: string): string {
    return text.replace(/\{(\w)\}/g, (_all, name: string) => this.#sessions.get(name)!);
  }

  /** Replaces session IDs with their names, and indexes with whether they changed. */
  #comparable(value: unknown, path: string): unknown {
    if (Array.isArray(value)) return value.map((one) => this.#comparable(one, path));
    if (typeof value === 'string') {
      return [...this.#sessions].reduce((text, [name, id]) => text.replaceAll(id, `{${name}}`), value);
    }
    if (typeof value !== 'object' || value === null) return value;
    const fields = value as Record<string, string | undefined>;
    const owner = fields.Key ?? fields.ID ?? path;
    return Object.fromEntries(
      Object.entries(fields).map(([name, one]) => {
        if (name !== 'CreateIndex' && name !== 'ModifyIndex') return [name, this.#comparable(one, owner)];
        const place = `${owner} ${name}`;
        const isNew = this.#indexes.get(place) !== one;
        this.#indexes.set(place, one);
        return [name, isNew ? 'new' : 'as before'];
      }),
    );
  }
}

describe.skipIf(program === undefined).each([
  ['Roster', startStore],
  ['etcd', startEtcd],
])("Consul's KV store on %s", (name, openStore) => {
  let pair: ConsulPair;
  beforeAll(async () => {
    if (name !== 'etcd' || etcd !== undefined) pair = await startConsulPair(program!, openStore);
  });
  afterAll(() => pair?.stop());

  it.for(Object.keys(SCRIPTS))('%s', async (title, context) => {
    if (pair === undefined) return context.skip();
    const [ours, theirs] = [new Side(pair.agent), new Side(pair.consul)];
    for (const step of SCRIPTS[title]!) {
      const about = `${step.method} ${step.path} ${step.body ?? ''}`;
      const [own, other] = [await ours.answer(step), await theirs.answer(step)];
      expect({ about, ...own }).toEqual({ about, ...other, ...step.differs });
    }
  });
});

/**
 * Sends the same KV, session, lock and transaction requests to Consul and to the agent, backed by both Roster and etcd.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startStore } from '../../../registrator/store.ts';
import { startEtcd } from '../../../support/etcd.ts';
import { findPeer } from '../../../support/peers.ts';
import { SCRIPTS, type Step } from './kv-scripts.ts';
import { type ConsulPair, startConsulPair } from './pair.ts';

const consulBinary = findPeer('consul');
const etcd = findPeer('etcd');

/** Runs script steps against one implementation, tracking its session IDs and the last indexes of each key. */
class ScriptClient {
  readonly #url: string;
  readonly #sessions = new Map<string, string>();
  readonly #indexes = new Map<string, unknown>();

  constructor(url: string) {
    this.#url = url;
  }

  async runStep({ method, path, body, sessionName, retryUntilBody }: Step): Promise<object> {
    for (;;) {
      const response = await fetch(`${this.#url}/v1/${this.#expandSessionIds(path)}`, {
        method,
        ...(body === undefined ? {} : { body: this.#expandSessionIds(body) }),
        redirect: 'manual',
      });
      const text = (await response.text()).trim();
      if (retryUntilBody !== undefined && text !== retryUntilBody) continue;
      const isJson = response.headers.get('content-type')?.startsWith('application/json');
      const value: unknown = isJson ? JSON.parse(text.replace(/"Flags": ?(\d+)/g, '"Flags":"$1"')) : text;
      if (sessionName !== undefined) {
        this.#sessions.set(sessionName, (value as { ID: string }).ID);
        return { status: response.status };
      }
      return { status: response.status, body: this.#normalize(value, '') };
    }
  }

  #expandSessionIds(text: string): string {
    return text.replace(/\{(\w)\}/g, (_all, name: string) => this.#sessions.get(name)!);
  }

  /** Replaces session IDs with their names, and indexes with whether they changed. */
  #normalize(value: unknown, path: string): unknown {
    if (Array.isArray(value)) return value.map((item) => this.#normalize(item, path));
    if (typeof value === 'string') {
      return [...this.#sessions].reduce((text, [name, id]) => text.replaceAll(id, `{${name}}`), value);
    }
    if (typeof value !== 'object' || value === null) return value;
    const fields = value as Record<string, string | undefined>;
    const owner = fields.Key ?? fields.ID ?? path;
    return Object.fromEntries(
      Object.entries(fields).map(([name, field]) => {
        if (name !== 'CreateIndex' && name !== 'ModifyIndex') return [name, this.#normalize(field, owner)];
        const indexKey = `${owner} ${name}`;
        const isNew = this.#indexes.get(indexKey) !== field;
        this.#indexes.set(indexKey, field);
        return [name, isNew ? 'new' : 'as before'];
      }),
    );
  }
}

describe.skipIf(consulBinary === undefined).each([
  ['Roster', startStore],
  ['etcd', startEtcd],
])("Consul's KV store on %s", (name, openStore) => {
  let pair: ConsulPair;
  beforeAll(async () => {
    if (name !== 'etcd' || etcd !== undefined) pair = await startConsulPair(consulBinary!, openStore);
  });
  afterAll(() => pair?.stop());

  it.for(Object.keys(SCRIPTS))('%s', async (title, context) => {
    if (pair === undefined) return context.skip();
    const [ours, theirs] = [new ScriptClient(pair.agent), new ScriptClient(pair.consul)];
    for (const step of SCRIPTS[title]!) {
      const description = `${step.method} ${step.path} ${step.body ?? ''}`;
      const [actual, expected] = [await ours.runStep(step), await theirs.runStep(step)];
      expect({ about: description, ...actual }).toEqual({
        about: description,
        ...expected,
        ...step.expectedDifference,
      });
    }
  });
});

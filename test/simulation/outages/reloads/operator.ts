/** Changes keys and templates, and remembers what the files should contain. */
import { Client } from '../../../../client/etcd/client.ts';
import { del, put } from '../../../../client/kv/txn.ts';
import type { Journal } from '../journal.ts';
import { nowMs } from '../platform/scheduler.ts';
import { ENDPOINTS } from '../system/store.ts';
import type { Host } from './host.ts';
import { formatPrefix, type Quality, type ResourceSpec } from './layout.ts';

export interface Version {
  /** A quality and a unique number, such as `invalid-3`. Undefined for a deleted key. */
  readonly text: string | undefined;
  readonly sinceMs: number;
}

export interface Desired {
  template: Version;
  /** Every version of each item, oldest first. */
  readonly items: Map<string, Version[]>;
}

export interface KeyChange {
  readonly resource: ResourceSpec;
  readonly item: string;
  /** Undefined deletes the key. */
  readonly quality: Quality | undefined;
}

export class Operator {
  readonly desired: ReadonlyMap<ResourceSpec, Desired>;
  readonly #client = new Client({ endpoints: ENDPOINTS });
  readonly #hosts: readonly Host[];
  readonly #journal: Journal;
  #versionCount = 0;

  constructor(resources: readonly ResourceSpec[], hosts: readonly Host[], journal: Journal) {
    const template = { text: undefined, sinceMs: 0 };
    this.desired = new Map(resources.map((resource) => [resource, { template, items: new Map() }]));
    this.#hosts = hosts;
    this.#journal = journal;
  }

  /** Writes the keys in one transaction. */
  async changeKeys(changes: readonly KeyChange[]): Promise<void> {
    const success = changes.map(({ resource, item, quality }) => {
      const [key, text] = [formatPrefix(resource) + item, quality && `${quality}-${++this.#versionCount}`];
      const { items } = this.desired.get(resource)!;
      items.set(item, [...(items.get(item) ?? []), { text, sinceMs: nowMs() }]);
      this.#noteChange(resource);
      this.#journal.note('operator', text === undefined ? `delete ${key}` : `put ${key} ${text}`);
      return text === undefined ? del(key) : put(key, Buffer.from(text));
    });
    await this.#client.txn({ success });
  }

  editTemplate(resource: ResourceSpec, quality: Quality | 'unparsable'): void {
    const text = `${quality}-template-${++this.#versionCount}`;
    this.desired.get(resource)!.template = { text, sinceMs: nowMs() };
    this.#journal.note('operator', `edit the template of ${resource.name}: ${text}`);
    for (const host of this.#hosts) host.writeTemplate(resource, text);
    this.#noteChange(resource);
  }

  #noteChange(resource: ResourceSpec): void {
    for (const host of this.#hosts) host.findService(resource).noteNewContent();
  }
}

/**
 * Merges the releases used by a renderer's templates into one report per configuration; see model/releases/report.ts.
 */
import { SubscriberKey } from '../../client/config/subscriber-key.ts';
import type { EtcdClient } from '../../client/kv/api.ts';
import { formatSubscriberKey, hasUnverifiedReload, type SubscriberReport } from '../../model/releases/report.ts';
import type { PublishedTemplate } from '../../model/renderer-report.ts';
import { hashIdentity } from './renderer-identity.ts';

export class SubscriberReports {
  readonly #client: EtcdClient;
  readonly #node: string;
  readonly #identity: string;
  readonly #labels: SubscriberReport['labels'];
  /** Keyed by prefix. */
  readonly #keys = new Map<string, SubscriberKey>();

  /** `identity` distinguishes renderers on the same node, and is stable across restarts. */
  constructor(client: EtcdClient, node: string, identity: string, labels: SubscriberReport['labels']) {
    this.#labels = labels;
    this.#client = client;
    this.#node = node;
    this.#identity = hashIdentity(identity);
  }

  update(templates: readonly PublishedTemplate[]): void {
    const merged = new Map<string, Pick<SubscriberReport, 'runs' | 'rejection' | 'unconfirmed'>>();
    for (const template of templates) {
      const { runs = {}, refuses = {} } = template;
      for (const prefix of Object.keys({ ...runs, ...refuses })) {
        const [own, other] = [{ runs: runs[prefix] ?? 0, rejection: refuses[prefix] }, merged.get(prefix)];
        const isNewer = (own.rejection?.release ?? -1) > (other?.rejection?.release ?? -1);
        merged.set(prefix, {
          runs: Math.min(own.runs, other?.runs ?? own.runs),
          rejection: (isNewer ? own : other)?.rejection,
          unconfirmed: hasUnverifiedReload(template) || other?.unconfirmed,
        });
      }
    }
    for (const [prefix, key] of this.#keys) {
      if (merged.has(prefix)) continue;
      this.#keys.delete(prefix);
      void key.close();
    }
    for (const [prefix, report] of merged) {
      const key =
        this.#keys.get(prefix) ??
        new SubscriberKey(this.#client, formatSubscriberKey(prefix, this.#node, this.#identity));
      this.#keys.set(prefix, key);
      key.update({ ...report, labels: this.#labels, node: this.#node });
    }
  }

  async close(leaveKeys: boolean): Promise<void> {
    await Promise.all([...this.#keys.values()].map((key) => key.close(leaveKeys)));
  }
}

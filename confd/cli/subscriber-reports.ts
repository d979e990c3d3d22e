/**
 * Merges the releases used by a renderer's templates into one report per configuration; see model/releases/report.ts.
 */
import { SubscriberKey } from '../../client/config/subscriber-key.ts';
import type { EtcdClient } from '../../client/kv/api.ts';
import { selectReads } from '../../model/releases/reads.ts';
import {
  formatSubscriberKey,
  hasUnverifiedReload,
  mergeReportParts,
  type ReportPart,
  type SubscriberReport,
} from '../../model/releases/report.ts';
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
    const merged = new Map<string, ReportPart>();
    for (const template of templates) {
      const { runs = {}, refuses = {} } = template;
      for (const prefix of Object.keys({ ...runs, ...refuses })) {
        const own = {
          runs: runs[prefix] ?? 0,
          rejection: refuses[prefix],
          unconfirmed: hasUnverifiedReload(template) || undefined,
          reads: template.reads,
          unchanged: template.unchanged?.includes(prefix) || undefined,
        };
        const other = merged.get(prefix);
        merged.set(prefix, other === undefined ? own : mergeReportParts(other, own));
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
      key.update({ ...report, reads: selectReads(report.reads, prefix), labels: this.#labels, node: this.#node });
    }
  }

  async close(leaveKeys: boolean): Promise<void> {
    await Promise.all([...this.#keys.values()].map((key) => key.close(leaveKeys)));
  }
}

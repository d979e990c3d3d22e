/**
 * Counts the connections that this host still has to the drained instances of a renderer's reports. Only HAProxy can
 * count its open requests, and not those of its old workers, whereas the kernel knows those of every proxy. The built-in
 * templates close an idle connection to an instance within a moment, so one that stays open carries a request.
 */
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { type ConnectionCounts, countConnections } from '../../lib/net/tcp-table.ts';
import type { AppliedList, RemovedInstance, PublishedTemplate } from '../../model/renderer-report.ts';

/** For up to a second after a reload, the old workers accept requests on their clients' open connections. */
export const SETTLE_MS = 1_500;
const POLL_MS_MIN = 200;
const POLL_MS_MAX = 10_000;
/** An instance can stay drained for days with a stream open, so the polls slow down to this share of its age. */
const POLL_SHARE = 0.05;

interface Entry {
  readonly ip: string;
  readonly port: number;
  /** When the service stopped sending it requests, by `performance.now()`. */
  readonly sinceMs: number;
  /** Never rises, so that other clients of the same address cannot keep the reports changing. */
  connections: number | undefined;
}

export class DrainWatch {
  readonly #onChange: () => void;
  readonly #count: typeof countConnections;
  readonly #task = new ScheduledTask(() => this.#poll(), { unref: true });
  #entries: ReadonlyMap<string, Entry> = new Map();
  #canCount = true;

  constructor(onChange: () => void, count = countConnections) {
    this.#onChange = onChange;
    this.#count = count;
  }

  /** Takes all current reports, and returns them with the latest counts. */
  annotate(templates: readonly PublishedTemplate[]): PublishedTemplate[] {
    const entries = new Map<string, Entry>();
    const annotated = templates.map((template): PublishedTemplate => {
      const draining = Object.entries(template.services ?? {}).filter(([, { drained }]) => drained !== undefined);
      if (draining.length === 0) return template;
      const ageMs = Math.max(0, Date.now() - Date.parse(template.reloadedAt ?? template.writtenAt ?? '') || 0);
      const lists = draining.map(([service, list]): [string, AppliedList] => {
        const drained = list.drained?.map(({ id, ip, port }): RemovedInstance => {
          const key = JSON.stringify([template.resource, service, id, ip, port]);
          const fresh = { ip, port, sinceMs: performance.now() - Math.min(ageMs, SETTLE_MS), connections: undefined };
          const entry = this.#entries.get(key) ?? fresh;
          entries.set(key, entry);
          return { id, ip, port, connections: entry.connections };
        });
        return [service, { ...list, drained: this.#canCount ? drained : undefined }];
      });
      return { ...template, services: { ...template.services, ...Object.fromEntries(lists) } };
    });
    this.#entries = entries;
    this.#schedule();
    return annotated;
  }

  close(): Promise<void> {
    return this.#task.close();
  }

  #schedule(): void {
    for (const { sinceMs, connections } of this.#canCount ? this.#entries.values() : []) {
      const ageMs = performance.now() - sinceMs;
      if (connections === undefined) this.#task.runIn(SETTLE_MS - ageMs);
      else if (connections > 0) this.#task.runIn(Math.min(Math.max(ageMs * POLL_SHARE, POLL_MS_MIN), POLL_MS_MAX));
    }
  }

  async #poll(): Promise<void> {
    const settled = [...this.#entries.values()].filter(({ sinceMs }) => performance.now() - sinceMs >= SETTLE_MS);
    const counts = await this.#count();
    this.#canCount = counts !== undefined;
    if (counts === undefined || settled.filter((entry) => lowerCount(entry, counts)).length > 0) this.#onChange();
    this.#schedule();
  }
}

/** Returns whether the count has changed. */
function lowerCount(entry: Entry, counts: ConnectionCounts): boolean {
  const before = entry.connections;
  entry.connections = Math.min(counts(entry.ip, entry.port), before ?? Number.POSITIVE_INFINITY);
  return entry.connections !== before;
}

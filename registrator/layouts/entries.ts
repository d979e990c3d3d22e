/** Builds the keys for every service in every layout. */
import type { Logger } from '../../lib/log/log.ts';
import type { AgentService } from '../service/service.ts';
import type { Layout } from './layout.ts';
import { LayoutError } from './template-layout.ts';

export interface LayoutEntry {
  readonly key: string;
  readonly value: string;
  readonly service: AgentService;
  readonly layout: Layout;
  /** Whether a change to this key is reported as a service change. */
  readonly told: boolean;
}

/** Called when a layout cannot encode a service. */
export type EncodeErrorHandler = (service: AgentService, reason: string) => void;

/** Returns a callback that logs once per service, until its source reports it again. */
export function createEncodeErrorLogger(log: Logger): EncodeErrorHandler {
  const reported = new WeakSet<AgentService>();
  return (service, reason) => {
    if (reported.has(service)) return;
    reported.add(service);
    const { name, id, origin } = service;
    log.error({ name, id, origin, reason }, 'cannot write the service in one of the configured layouts');
  };
}

/** Cached by object identity, so that a change to one service does not reserialize all the others. */
const cache = new WeakMap<
  AgentService,
  { readonly layouts: readonly Layout[]; readonly entries: readonly LayoutEntry[] }
>();

export function listEntries(
  service: AgentService,
  layouts: readonly Layout[],
  onFault: EncodeErrorHandler,
): readonly LayoutEntry[] {
  const cached = cache.get(service);
  if (cached?.layouts === layouts) return cached.entries;
  const entries: LayoutEntry[] = [];
  let isComplete = true;
  for (const layout of layouts) {
    try {
      const pair = layout.toKeyValue(service);
      if (pair) entries.push({ key: pair.key, value: pair.value, service, layout, told: layout === layouts[0] });
    } catch (error) {
      if (!(error instanceof LayoutError)) throw error;
      isComplete = false;
      onFault(service, error.message);
    }
  }
  if (isComplete) cache.set(service, { layouts, entries });
  return entries;
}

/**
 * Returns the entries by key. Only the first layout's key is used to report service changes. If two services map to the
 * same key, the first one wins.
 */
export function buildEntries(
  services: Iterable<AgentService>,
  layouts: readonly Layout[],
  onFault: EncodeErrorHandler = () => {},
): Map<string, LayoutEntry> {
  const entries = new Map<string, LayoutEntry>();
  for (const service of services) {
    for (const entry of listEntries(service, layouts, onFault))
      if (!entries.has(entry.key)) entries.set(entry.key, entry);
  }
  return entries;
}

/** Combines the keys of all services in all layouts. */
import type { Logger } from '../../lib/host/log.ts';
import type { Service } from '../service.ts';
import type { Layout, Pair } from './layouts.ts';
import { LayoutError } from './template-layout.ts';

export interface Entry {
  readonly value: string;
  readonly service: Service;
  readonly layout: Layout;
  /** Whether a change of this key is reported as a change of the service. */
  readonly told: boolean;
}

/** Called with a service that a layout cannot write. */
export type OnFault = (service: Service, reason: string) => void;

/** Logs each service once, until its source reports it anew. */
export function faultReporter(log: Logger): OnFault {
  const reported = new WeakSet<Service>();
  return (service, reason) => {
    if (reported.has(service)) return;
    reported.add(service);
    const { name, id, origin } = service;
    log.error({ name, id, origin, reason }, 'cannot write the service in one of the configured layouts');
  };
}

/** An unchanged service keeps its identity, so a change of one does not serialize all the others. */
const pairs = new WeakMap<Service, Map<Layout, Pair | undefined>>();

function pairOf(service: Service, layout: Layout): Pair | undefined {
  const known = pairs.get(service) ?? new Map<Layout, Pair | undefined>();
  const cached = known.get(layout);
  if (cached !== undefined || known.has(layout)) return cached;
  const pair = layout.pair(service);
  pairs.set(service, known.set(layout, pair));
  return pair;
}

/**
 * Returns the entries by key. Only the key in the first layout is used to report changes of a service. If two services
 * have one key, the first service gets it.
 */
export function entriesOf(
  services: Iterable<Service>,
  layouts: readonly Layout[],
  onFault: OnFault = () => {},
): Map<string, Entry> {
  const entries = new Map<string, Entry>();
  for (const service of services) {
    for (const layout of layouts) {
      let pair: Pair | undefined;
      try {
        pair = pairOf(service, layout);
      } catch (error) {
        if (!(error instanceof LayoutError)) throw error;
        onFault(service, error.message);
      }
      if (pair !== undefined && !entries.has(pair.key)) {
        entries.set(pair.key, { value: pair.value, service, layout, told: layout === layouts[0] });
      }
    }
  }
  return entries;
}

/** The CA is asked only about visible TXT records, an issuer runs one hook at a time, and no record is left behind. */
import { CLEANUP_ATTEMPTS_MAX } from '../../../../confd/routes/issuer/txt-state.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { isRecordOfKind } from '../../../../model/certificates/records.ts';
import { check } from '../../cluster/violation.ts';
import type { Term } from '../system/context.ts';
import { STEADY_DNS_HOSTS } from '../system/routes.ts';
import { HOUR_MS, MINUTE_MS, now } from '../system/time.ts';
import type { World } from '../system/world.ts';

/** For this long, the hook of another issuer, or a rewound store, may interfere. */
const RIVAL_MS = 5 * MINUTE_MS;
/** Exceeds the longest backoff after a failed cleanup. */
const CLEANUP_MS = 5 * HOUR_MS;

export function checkDns(world: World): void {
  const { context, store, zone } = world;
  const busyUntilMs = new Map<Term, number>();
  const failedCleanups = new Map<string, number>();
  let rewoundMs = 0;
  /** The values that the store has forgotten, so that only a surviving issuer can remove them. */
  const forgotten = new Set<string>();
  const listStored = (): string[] =>
    [...store.list().records.keys()].flatMap((path) => {
      const record = store.read(path)!;
      return isRecordOfKind(record, 'challenges') ? record.content.value : [];
    });

  context.events.on('hookStarted', (term, _verb, { name }, durationMs) => {
    check(now() >= (busyUntilMs.get(term) ?? 0), 'dns', () => `${term.node} runs a second hook, for ${name}`);
    busyUntilMs.set(term, now() + durationMs);
  });
  context.events.on('hookFailed', (verb, { value }) => {
    if (verb === 'cleanup') failedCleanups.set(value, (failedCleanups.get(value) ?? 0) + 1);
  });
  context.events.on('dnsValidationFailed', (host, term) => {
    // Another issuer may have removed the record, and so may this one if the order has lost its purpose.
    const isExcused = [...busyUntilMs.keys()].some((other) => other !== term && other.endMs + RIVAL_MS > now());
    const isSteady = STEADY_DNS_HOSTS.includes(host) && now() > rewoundMs + RIVAL_MS;
    check(isExcused || !isSteady || term.endMs <= now(), 'dns', () => `the CA has found no TXT record for ${host}`);
  });
  context.events.on('rewound', () => {
    rewoundMs = now();
    for (const value of listStored()) forgotten.add(value);
  });

  const review = (): void => {
    context.schedule(context.profile.lifetimeMs / 50, review);
    const stored = zone.records.size === 0 ? [] : listStored();
    for (const [name, { value }] of zone.records) {
      const isAbandoned = (failedCleanups.get(value) ?? 0) >= CLEANUP_ATTEMPTS_MAX;
      if (stored.includes(value) || forgotten.has(value) || isAbandoned) continue;
      check(false, 'dns', () => `${name} is in the DNS, but not in the store`);
    }
  };
  review();
}

/** Call this once the faults have ended, and the issuer has had time to recover. */
export async function checkCleanup({ store }: World): Promise<void> {
  const paths = [...store.list().records.keys()].filter((path) => path.startsWith('challenges/'));
  const isLeft = (path: (typeof paths)[number]): boolean => store.read(path) !== undefined;
  for (let waitedMs = 0; waitedMs < CLEANUP_MS && paths.some(isLeft); waitedMs += MINUTE_MS) await sleep(MINUTE_MS);
  check(!paths.some(isLeft), 'dns', () => `nobody has cleaned up ${paths.find(isLeft)}`);
}

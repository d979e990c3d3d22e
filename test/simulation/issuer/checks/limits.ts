/** The CA never has to enforce a published limit. */
import { check } from '../../cluster/violation.ts';
import { DAY_MS, now, SECOND_MS } from '../system/time.ts';
import type { World } from '../system/world.ts';

const REPAIR_MS = 10 * SECOND_MS;

export function checkLimits({ context, renderers }: World): void {
  // If the store loses the buckets while no renderer can write them back, nobody knows what has been spent.
  let forgottenUntilMs = 0;
  context.events.on('rewound', () =>
    context.schedule(REPAIR_MS, () => {
      if (!renderers.some((renderer) => renderer.isInSync(2 * REPAIR_MS))) forgottenUntilMs = now() + 7 * DAY_MS;
    }),
  );
  context.events.on('limitExceeded', (limit, host) => {
    check(now() < forgottenUntilMs, 'limits', () => `the order for ${host} exceeds the limit on ${limit}`);
    context.count('excused: limit exceeded after the buckets were lost');
  });
}

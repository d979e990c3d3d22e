/** Lists the instances that read a configuration but have lost the store, and are therefore missing from its counts. */
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import type { Reports } from '../../../model/rollout-status/rows.ts';
import { findReadingServices, isHeld, isLost, listUnreported } from '../../../model/rollout-status/unreported.ts';
import { keysRead } from '../../fleet/keys-read.ts';
import { nodes, services, watchServices } from '../../fleet/services.ts';
import type { Bytes } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';
import { formatNames } from './summary.ts';
import { explainGaps } from './unreachable-gaps.ts';

export function UnreachableInstances({ prefix, reports }: { prefix: Bytes; reports: Reports }): JSX.Element | null {
  useEffect(watchServices, []);
  const readership = { ...reports, prefixes: [prefix] };
  const processes = nodes.value.flatMap((node) => node.processes);
  const names = findReadingServices(readership, processes, keysRead.value);
  const rows = listUnreported(readership, {
    services: services.value.filter(({ name }) => names.has(name)),
    nodes: nodes.value,
  });
  const [held, lost] = [rows.filter(isHeld), rows.filter(isLost)];
  const gaps = explainGaps([...names]);
  const hasUnreachable = held.length + lost.length > 0;
  if (!hasUnreachable && gaps.length === 0) return null;
  return (
    <section class="rollouts" aria-label={t('Unreachable instances')}>
      <div>
        <h2 class={hasUnreachable ? 'bad' : undefined}>{t('Unreachable instances')}</h2>
        {held.length === 0 ? null : (
          <p>
            {t('These instances may be held and get traffic, but cannot receive changes: {names}', {
              names: formatNames(held),
            })}
          </p>
        )}
        {lost.length === 0 ? null : (
          <p>
            {t('These instances are not reporting, and may run the previous values: {names}', {
              names: formatNames(lost),
            })}
          </p>
        )}
        {gaps.map((gap) => (
          <p key={gap}>{gap}</p>
        ))}
      </div>
    </section>
  );
}

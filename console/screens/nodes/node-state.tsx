import type { JSX } from 'preact';
import { shell } from '../../../core/util/shell-words.ts';
import { findNodeProblems } from '../../../model/fleet/node-problems.ts';
import { computeMinUnreachableSeconds } from '../../../model/fleet/node-record.ts';
import type { NodeStatus } from '../../../model/fleet/node-status.ts';
import { Icon } from '../../components/icon.tsx';
import { createLookup } from '../../components/lookup.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import { describeStaleness } from '../../fleet/summaries.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import { readLease } from '../../store/leases.ts';
import { formatList, pluralize, t } from '../../text/text.ts';

export function NodeState({ node }: { node: NodeStatus }): JSX.Element {
  const { name, state, isDrained, stale, holds, hadInstances } = node;
  const since = findUnreachableSince(node);
  const details = [
    ...(isDrained ? [t('Its instances receive no new traffic until you resume the node.')] : []),
    ...(since === undefined ? [] : [t('Since {time} or earlier.', { time: formatPastTime(since) })]),
    ...(hadInstances === 0 ? [] : [pluralize(hadInstances, 'It had {n} instance.', 'It had {n} instances.')]),
    ...(state === 'unreachable'
      ? [t('If it was removed on purpose, run rosterctl node forget {name}.', { name: shell`${[name]}` })]
      : []),
    ...(state === 'unknown' ? [t('No readable node record.')] : []),
    ...stale.map(describeStaleness),
    ...findNodeProblems(node).map(({ subject, reason }) => escapeInvisible(`${subject}: ${reason}.`)),
    ...(holds.length === 0
      ? []
      : [
          t('Holding expired instances of {services}.', {
            services: formatList([...new Set(holds.map(({ service }) => service))]),
          }),
        ]),
  ];
  return (
    <>
      <Badge node={node} /> <span class="soft">{details.join(' ')}</span>
    </>
  );
}

function Badge({ node: { state, stale, isDrained } }: { node: NodeStatus }): JSX.Element {
  if (state === 'unknown' && stale.length === 0 && !isDrained) return <span class="state">{t('Unknown')}</span>;
  const [shape, color, text] =
    state === 'unreachable'
      ? (['fail', 'bad', t('Unreachable')] as const)
      : stale.length > 0
        ? (['behind', 'warn', t('Stale')] as const)
        : isDrained
          ? (['drain', 'warn', t('Drained')] as const)
          : (['check', 'good', t('Alive')] as const);
  return (
    <span class={`state ${color}`}>
      <Icon shape={shape} />
      {text}
    </span>
  );
}

const lookup = createLookup<number | undefined>();

/** Derives the time of the last renewal from the remaining TTL of the record's lease. */
function findUnreachableSince({ processes }: NodeStatus): number | undefined {
  const lease = processes.find(({ state }) => state === 'unreachable')?.lease;
  if (lease === undefined || lease === '0') return undefined;
  // A node can recover and become unreachable again on the same lease.
  return lookup(`${lease} ${Math.floor(Date.now() / 60_000)}`, async () => {
    const { left, at } = await readLease(lease);
    const seconds = computeMinUnreachableSeconds(left);
    return seconds === 0 ? undefined : at - 1000 * seconds;
  });
}

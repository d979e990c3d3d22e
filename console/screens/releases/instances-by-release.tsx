/** Draws one mark per instance, grouped by the release that it runs. */
import type { JSX } from 'preact';
import type { Row } from '../../../model/rollout-status/rows.ts';
import { t } from '../../text/text.ts';
import { formatNames, type SubscriberGroup } from './summary.ts';

const MARK_SPACING = 15;
/** Above this many instances, the marks are scaled proportionally. */
const MARKS_MAX = 48;

const MARK_CLASSES = { canary: 'go', stable: '', outdated: '', rejected: 'x' } as const;

/** `all` includes the instances whose release is not known. */
export function InstancesByRelease({
  groups,
  all,
}: {
  groups: readonly SubscriberGroup[];
  all: number;
}): JSX.Element | null {
  if (groups.length === 0) return null;
  const scale = Math.min(1, MARKS_MAX / all);
  return (
    <section class="runs" aria-label={t('Instances by release')}>
      {groups.map((group) => (
        <div key={`${group.kind} ${group.release}`} class={group.kind}>
          <Marks n={Math.max(1, Math.round(group.rows.length * scale))} look={MARK_CLASSES[group.kind]} />
          <b class={group.kind === 'rejected' ? 'bad' : ''}>{formatTitle(group)}</b>
          <Details group={group} all={all} />
        </div>
      ))}
    </section>
  );
}

function formatTitle({ kind, release, rows }: SubscriberGroup): string {
  if (kind === 'canary') return t('Release {release} (canary)', { release });
  if (kind === 'stable') return t('Release {release} (stable)', { release });
  if (kind === 'rejected') return t('Release {release} (rejected by {n})', { release, n: rows.length });
  return release === 0 ? t('No release') : t('Release {release} (outdated)', { release });
}

/** Instances of one service usually reject a release for the same reason. */
const REASONS_MAX = 3;

function Details({ group: { kind, rows }, all: total }: { group: SubscriberGroup; all: number }): JSX.Element {
  if (kind === 'stable') return <p>{t('{n} of {all}', { n: rows.length, all: total })}</p>;
  if (kind !== 'rejected') return <p>{formatNames(rows)}</p>;
  const byReason = new Map<string, Row[]>();
  for (const row of rows) {
    const { runs = 0, rejection } = row.subscriber ?? {};
    const stays = runs === 0 ? '' : ` ${t('Still on release {release}.', { release: runs })}`;
    const reason = `${rejection?.why.replace(/\.$/, '')}.${stays}`;
    byReason.set(reason, [...(byReason.get(reason) ?? []), row]);
  }
  return (
    <>
      {[...byReason].slice(0, REASONS_MAX).map(([reason, rejecting]) => (
        <p key={reason}>{`${formatNames(rejecting)}: ${reason}`}</p>
      ))}
    </>
  );
}

function Marks({ n, look: markClass }: { n: number; look: string }): JSX.Element {
  const width = n * MARK_SPACING - 3;
  const path = Array.from({ length: n }, (_, i) => `M${i * MARK_SPACING + 6} 0v22`).join('');
  return (
    <svg class={`many ${markClass}`} viewBox={`0 0 ${width} 22`} width={width} height="22" aria-hidden="true">
      <path d={path} />
    </svg>
  );
}

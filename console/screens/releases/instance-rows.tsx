/** Lists each instance with its state and the cause. Updated instances appear on request. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Row, RowState } from '../../../model/rollout-status/rows.ts';
import { IncrementalList } from '../../components/incremental-list.tsx';
import { escapeInvisible } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';

const LISTED_MAX = 10;
const BATCH_SIZE = 100;

/** In display order. */
const STATES: Readonly<Record<RowState, { readonly label: () => string; readonly look: string }>> = {
  failed: { label: () => t('Failed'), look: 'bad' },
  unreachable: { label: () => t('Unreachable'), look: 'bad' },
  updating: { label: () => t('Updating'), look: '' },
  unconfirmed: { label: () => t('Unconfirmed'), look: 'warn' },
  waiting: { label: () => t('Waiting'), look: '' },
  unknown: { label: () => t('Unknown'), look: '' },
  updated: { label: () => t('Updated'), look: 'good' },
};

export function InstanceRows({ rows }: { rows: readonly Row[] }): JSX.Element | null {
  const [isExpanded, setExpanded] = useState(false);
  if (rows.length === 0) return null;
  const sorted = Object.keys(STATES).flatMap((wanted) => rows.filter(({ state }) => state === wanted));
  const pending = sorted.filter(({ state }) => state !== 'updated').slice(0, LISTED_MAX);
  const shown = isExpanded ? sorted : pending;
  return (
    <section class="instance-rows" aria-label={t('Instances')}>
      {shown.length === 0 ? null : (
        <table>
          <thead>
            <tr>
              <th scope="col">{t('Instance')}</th>
              <th scope="col">{t('State')}</th>
              <th scope="col">{t('Cause')}</th>
            </tr>
          </thead>
          <IncrementalList all={shown} size={BATCH_SIZE} end="tbody" renderChunk={renderRows} />
        </table>
      )}
      {pending.length === rows.length ? null : (
        <button type="button" class="btn small" aria-expanded={isExpanded} onClick={() => setExpanded(!isExpanded)}>
          {isExpanded ? t('Show fewer') : t('Show all instances ({n})', { n: rows.length })}
        </button>
      )}
    </section>
  );
}

const renderRows = (rows: readonly Row[], at: number): JSX.Element => (
  <tbody key={at}>
    {rows.map((row, index) => (
      <tr key={index}>
        <td>{escapeInvisible(row.name)}</td>
        <td class={STATES[row.state].look}>{STATES[row.state].label()}</td>
        <td class="soft">{escapeInvisible(describeCause(row))}</td>
      </tr>
    ))}
  </tbody>
);

const withDetail = (label: string, detail: string | undefined): string => (detail ? `${label}: ${detail}` : label);

function describeCause({ cause, subscriber, member, halts, crash }: Row): string {
  const check = member?.check && t('{check} is not passing', { check: member.check });
  switch (cause) {
    case 'confirmed':
      return '';
    case 'unconfirmed':
      return t('Reload sent, not confirmed');
    case 'restarting':
      return withDetail(member?.state === 'starting' ? t('Starting') : t('Restarting'), check);
    case 'behind':
      return t('Has not applied the current values');
    case 'blocked':
      return t('Too few other instances are serving');
    case 'halted':
      return withDetail(t('Halted the rollout'), halts?.[0]?.reason);
    case 'rejected':
      return withDetail(t('Rejected the values'), subscriber?.rejection?.why);
    case 'unhealthy':
      return withDetail(t('Unhealthy'), member?.reason ?? check);
    case 'crashing':
      return withDetail(t('Keeps crashing'), crash?.reason);
    case 'drift':
      return t('Reports only releases, and the keys have drifted');
    case 'held':
    case 'expired':
    case 'missing':
    case 'silent':
      return t('Not reporting');
  }
}

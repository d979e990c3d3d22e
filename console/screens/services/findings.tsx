/** What real requests show about a route or an instance. */
import type { JSX } from 'preact';
import { listFailing } from '../../../model/fleet/traffic.ts';
import { describeFinding } from '../../../model/traffic/finding-text.ts';
import type { Finding } from '../../../model/traffic/records.ts';
import { Icon } from '../../components/icon.tsx';
import { formatPastTime } from '../../fleet/phrase.ts';
import { formatFinding } from '../../fleet/traffic-problems.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import { pluralize, t } from '../../text/text.ts';

/** Every load balancer can report every instance. */
const SHOWN_FINDINGS_MAX = 5;

/** `findings` are those of one route. Returns undefined if there are none. */
export function labelFindings(findings: readonly Finding[]): { label: string; color: 'bad' | 'warn' } | undefined {
  const { routes, instances } = listFailing(findings);
  if (routes.length > 0) return { label: t('Failing'), color: 'bad' };
  if (instances.length === 0) return undefined;
  return { label: pluralize(instances.length, '{n} instance failing', '{n} instances failing'), color: 'warn' };
}

export function FindingsBadge({ findings }: { findings: readonly Finding[] }): JSX.Element | null {
  const badge = labelFindings(findings);
  if (badge === undefined) return null;
  return (
    <span class={`state ${badge.color}`}>
      <Icon shape="fail" />
      {badge.label}
    </span>
  );
}

export function FindingReasons({ findings }: { findings: readonly Finding[] }): JSX.Element {
  const lines = findings
    .toSorted((a, b) => Number(a.instance !== undefined) - Number(b.instance !== undefined))
    .slice(0, SHOWN_FINDINGS_MAX)
    .map((each) => {
      const values = { node: each.node, time: formatPastTime(each.sinceMs), finding: describeFinding(each) };
      return escapeInvisible(t('On {node} since {time}: {finding}', values));
    });
  if (findings.length > lines.length) lines.push(t('and {n} more', { n: findings.length - lines.length }));
  return (
    <>
      {lines.map((line) => (
        <p key={line}>{line}</p>
      ))}
    </>
  );
}

/** Accompanies the instance's state, which a finding never changes. */
export function InstanceFinding({ finding }: { finding: Finding }): JSX.Element {
  return (
    <div title={formatFinding(finding)}>
      <span class="state bad">
        <Icon shape="fail" />
        {t('Failing requests')}
      </span>
      <small>{t('since {time}', { time: formatPastTime(finding.sinceMs) })}</small>
    </div>
  );
}

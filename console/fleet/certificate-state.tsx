/** A certificate's state and expiry, and the causes of any problem. */
import type { JSX } from 'preact';
import type { CertificateState } from '../../model/certificate-report.ts';
import type { CertificateStatus } from '../../model/fleet/certificate-status.ts';
import { Icon, type Shape } from '../components/icon.tsx';
import { escapeInvisible } from '../store/bytes.ts';
import { formatDayAndTime } from '../text/relative-time.ts';
import { formatList, language, t } from '../text/text.ts';
import { toSentence } from './problem-text.ts';

const BADGES: Readonly<Record<CertificateState, readonly [Shape, color: string, label: () => string]>> = {
  expired: ['fail', 'bad', () => t('Certificate expired')],
  missing: ['fail', 'bad', () => t('Certificate missing')],
  unserved: ['fail', 'bad', () => t('Certificate not served')],
  expiring: ['behind', 'warn', () => t('Certificate expires soon')],
  pending: ['wait', '', () => t('Certificate pending')],
  unconfirmed: ['wait', '', () => t('Certificate not confirmed')],
  valid: ['check', 'good', () => t('Certificate valid')],
  unused: ['wait', '', () => t('Certificate unused')],
};

export const getCertificateColor = (state: CertificateState): string => BADGES[state][1];
export const getCertificateLabel = (state: CertificateState): string => BADGES[state][2]();

export function CertificateBadge({ status: { state, expiresMs } }: { status: CertificateStatus }): JSX.Element {
  const [shape, color, label] = BADGES[state];
  return (
    <span class="certificate">
      <span class={`state ${color}`}>
        <Icon shape={shape} />
        {label()}
      </span>
      {expiresMs === undefined ? null : (
        <time class="soft" title={new Date(expiresMs).toLocaleString(language.value)}>
          {formatExpiry(expiresMs)}
        </time>
      )}
    </span>
  );
}

function formatExpiry(ms: number): string {
  const locale = language.value === 'en' ? 'en-GB' : language.value;
  const date = new Date(ms).toLocaleDateString(locale, { dateStyle: 'medium' });
  return ms < Date.now() ? t('({date})', { date }) : t('(until {date})', { date });
}

export function CertificateReasons({ status: { details, retryAtMs } }: { status: CertificateStatus }): JSX.Element {
  const lines = details.flatMap(({ state, text, nodes }) => {
    if (nodes.length === 0) return text === undefined ? [] : toSentence(text);
    const place = t('{status} on {hosts}', { status: getCertificateLabel(state), hosts: formatList(nodes) });
    return text === undefined ? place : `${place}: ${text}`;
  });
  if (retryAtMs !== undefined) lines.push(t('Next attempt: {time}', { time: formatDayAndTime(retryAtMs) }));
  return (
    <>
      {lines.map((line) => (
        <p key={line}>{escapeInvisible(line)}</p>
      ))}
    </>
  );
}

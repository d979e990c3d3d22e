/** A table of routes with their statuses and reasons. */

import type { JSX } from 'preact';
import { listShownOutcomes } from '../../../model/fleet/route-findings.ts';
import { isRouteProblem, type RouteOutcome } from '../../../model/fleet/route-status.ts';
import { isSelected, type UrlAnswers } from '../../../model/fleet/url-answers.ts';
import { CertificateBadge, CertificateReasons } from '../../fleet/certificate-state.tsx';
import { buildHref } from '../../routing/route.ts';
import { escapeInvisible, fromText } from '../../store/bytes.ts';
import { formatNumber, t } from '../../text/text.ts';
import { FindingReasons, FindingsBadge } from './findings.tsx';
import { OutcomeBadge, ROUTE_BADGES } from './route-badge.tsx';
import { needsAttention, type RouteEntry } from './route-entries.ts';
import { splitOptions } from '../../../model/routes/route.ts';

/** Maximum number of renderer notes above the table. */
const NOTES_MAX = 5;

/** Other reasons concern a renderer and would repeat in most rows, so they are shown once. */
const isSpecificToRoute = ({ state }: RouteOutcome): boolean => isRouteProblem(state) || state === 'unserved';

/** With `answers`, marks the routes that receive the URL. */
export function RouteTable({
  entries,
  answers,
}: {
  entries: readonly RouteEntry[];
  answers?: UrlAnswers | undefined;
}): JSX.Element {
  return (
    <>
      <RendererNotes entries={entries} />
      <table class="route-table">
        <thead>
          <tr>
            <th>{t('Route and options')}</th>
            <th class="service">{t('Service')}</th>
            <th class="n count">{t('Healthy')}</th>
            <th class="status">{t('Status')}</th>
          </tr>
        </thead>
        <tbody>
          {entries.map((entry) => (
            <Row
              key={JSON.stringify([entry.status.route, entry.status.service])}
              entry={entry}
              isReceiver={answers !== undefined && isSelected(answers, entry.status)}
            />
          ))}
        </tbody>
      </table>
    </>
  );
}

function RendererNotes({ entries }: { entries: readonly RouteEntry[] }): JSX.Element | null {
  const outcomes = entries.flatMap(({ status }) => status.outcomes).filter((each) => !isSpecificToRoute(each));
  const notes = [
    ...new Map(outcomes.flatMap(({ state, reasons }) => reasons.map((reason) => [reason, state] as const))),
  ];
  if (notes.length === 0) return null;
  return (
    <ul class="route-notes">
      {notes.slice(0, NOTES_MAX).map(([reason, state]) => {
        const [, label, color] = ROUTE_BADGES[state];
        return (
          <li key={reason}>
            <b class={color}>{t(label)}</b> {escapeInvisible(reason)}
          </li>
        );
      })}
      {notes.length > NOTES_MAX ? <li>{t('and {n} more', { n: notes.length - NOTES_MAX })}</li> : null}
    </ul>
  );
}

function Row({ entry, isReceiver }: { entry: RouteEntry; isReceiver: boolean }): JSX.Element {
  const { service, healthy, total, held, outage, findings } = entry.status;
  return (
    <tr data-problem={needsAttention(entry) ? entry.severity : undefined}>
      <td class="target">
        <RouteText entry={entry} />
        {isReceiver ? <b class="receiver">{t('Selected for this URL')}</b> : null}
      </td>
      <td class="service">
        <a href={buildHref('services', fromText(service))}>{escapeInvisible(service)}</a>
      </td>
      <td class="n count" data-label={t('Healthy')}>
        {formatNumber(healthy)}/{formatNumber(total)}
      </td>
      <td class="status">
        {listShownOutcomes(entry.status).map((outcome) => (
          <div key={outcome.state}>
            <OutcomeBadge outcome={outcome} route={entry.status.route} />
            {isSpecificToRoute(outcome)
              ? outcome.reasons.map((reason) => <p key={reason}>{escapeInvisible(reason)}</p>)
              : null}
          </div>
        ))}
        <FindingsBadge findings={findings} />
        <FindingReasons findings={findings} />
        {outage === undefined ? null : <p>{t('No instance is in use: {causes}', { causes: outage })}</p>}
        {held === 0 ? null : <p>{t('{n} held', { n: held })}</p>}
        {entry.certificate === undefined ? null : (
          <div>
            <CertificateBadge status={entry.certificate} />
            <CertificateReasons status={entry.certificate} />
          </div>
        )}
      </td>
    </tr>
  );
}

function RouteText({ entry: { status, parsed } }: { entry: RouteEntry }): JSX.Element {
  // An invalid route may be empty or contain spaces, and its colons need not start options.
  if (parsed === undefined || status.outcomes.some(({ state }) => state === 'invalid'))
    return <code>"{escapeInvisible(status.route)}"</code>;
  const [target, ...options] = splitOptions(escapeInvisible(status.route));
  return (
    <>
      <code>{target}</code>
      {options.length === 0 ? null : (
        <ul class="tags">
          {options.map((option) => (
            <li key={option}>{option}</li>
          ))}
        </ul>
      )}
    </>
  );
}

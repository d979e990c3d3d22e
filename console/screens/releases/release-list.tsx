/** Lists the retained releases, with a rollback button for each. */
import type { JSX } from 'preact';
import type { Outcomes } from '../../../model/releases/outcomes.ts';
import { wasEverStable } from '../../../model/releases/release.ts';
import { getCanaryRelease, type ReleasedState } from '../../../model/releases/state.ts';
import type { Row } from '../../../model/rollout-status/rows.ts';
import { formatAuthor, formatEditors } from '../../releases/format.ts';
import type { PastRelease } from '../../releases/reader.ts';
import { buildHref } from '../../routing/route.ts';
import { mayWrite } from '../../store/permissions.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { formatNumber, t } from '../../text/text.ts';
import type { ReleaseActionRequest } from './action-dialog.tsx';
import { getRunningRelease } from './summary.ts';

export interface ReleaseListProps {
  readonly state: ReleasedState;
  readonly releases: readonly PastRelease[];
  readonly outcomes: Outcomes;
  readonly rows: readonly Row[];
  readonly selected: number;
  readonly ask: (question: ReleaseActionRequest) => void;
}

export function ReleaseList({ state, releases, outcomes, rows, selected, ask }: ReleaseListProps): JSX.Element {
  const { prefix, record } = state;
  const running = new Map<number, number>();
  for (const runs of rows.flatMap((row) => getRunningRelease(state, row) ?? []))
    running.set(runs, (running.get(runs) ?? 0) + 1);
  const mayRollBack = mayWrite(prefix) && state.kind === 'stable';
  return (
    <table class="rels" onKeyDown={onArrowKey}>
      <thead>
        <tr>
          <th scope="col" class="n">
            {t('No.')}
          </th>
          <th scope="col">{t('Release')}</th>
          <th scope="col">{t('Author')}</th>
          <th scope="col">{t('Published')}</th>
          <th scope="col" class="n">
            {running.size === 0 ? '' : t('Instances')}
          </th>
          <th scope="col">
            <span class="vh">{t('Roll back')}</span>
          </th>
        </tr>
      </thead>
      <tbody>
        {releases.map((release) => (
          <tr key={release.number} class={release.number === selected ? 'on' : ''}>
            <td class="n">
              <b>{release.number}</b>
            </td>
            <td>
              <a
                href={buildHref('releases', prefix, { release: release.number })}
                aria-current={release.number === selected ? 'true' : undefined}
              >
                {formatReleaseTitle(release, releases)}
              </a>{' '}
              <span class="soft">{describeRelease(release, releases, state)}</span>{' '}
              {outcomes.get(release.number) === 'failed' ? <span class="bad">{t('Failed')}</span> : null}
              {outcomes.get(release.number) === 'incomplete' ? <span class="warn">{t('Incomplete')}</span> : null}
              <small class="editors">{formatEditors(release.editors)}</small>
            </td>
            <td class="by">{formatAuthor(release.author)}</td>
            <td class="soft">{formatDayAndTime(release.time)}</td>
            <td class="n">{running.has(release.number) ? formatNumber(running.get(release.number)!) : ''}</td>
            <td class="n">
              {mayRollBack && release.number !== record.release ? (
                <button
                  type="button"
                  class="btn small"
                  aria-label={t('Roll back to release {n}…', { n: release.number })}
                  onClick={() => ask({ kind: 'rollback', release: release.number })}
                >
                  {t('Roll back…')}
                </button>
              ) : null}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function isRollback(source: number, releases: readonly PastRelease[]): boolean {
  return releases.some((release) => release.number === source && wasEverStable(release.record));
}

function formatReleaseTitle(
  { record: { message, again }, number: n }: PastRelease,
  releases: readonly PastRelease[],
): string {
  if (message !== '') return message;
  if (again === undefined) return t('Release {n}', { n });
  return isRollback(again, releases)
    ? t('Rollback to release {n}', { n: again })
    : t('Copy of release {n}', { n: again });
}

function describeRelease(
  { number, record }: PastRelease,
  releases: readonly PastRelease[],
  state: ReleasedState,
): string {
  const { again: n, message, ended, canary = '' } = record;
  const notes: string[] = [];
  if (n !== undefined && message !== '') {
    notes.push(isRollback(n, releases) ? t('rollback to release {n}', { n }) : t('copy of release {n}', { n }));
  }
  const [, some, all] = /^(\d+) of (\d+)$/.exec(canary) ?? [];
  if (number === getCanaryRelease(state)) notes.push(t('in canary'));
  else if (number === state.record.release) notes.push(t('stable'));
  else if (ended === 'back' && some && all)
    notes.push(t('canary aborted; ran on {some} of {all} instances', { some, all }));
  return notes.length === 0 ? '' : `(${notes.join(', ')})`;
}

/** The up and down arrow keys move focus between releases. */
function onArrowKey(event: KeyboardEvent): void {
  const links = [...(event.currentTarget as HTMLElement).querySelectorAll('a')];
  const at = links.indexOf(event.target as HTMLAnchorElement);
  const next = { ArrowDown: links[at + 1], ArrowUp: links[at - 1] }[event.key];
  if (at < 0 || next === undefined) return;
  next.focus();
  event.preventDefault();
}

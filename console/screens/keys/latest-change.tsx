/** Shows the effects of a key's latest change, with an undo button. */
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { isUnchecked, parseTime } from '../../../model/fleet/instance-status.ts';
import { type GroupProgress, isRollingOut } from '../../../model/rollouts/progress.ts';
import { Icon } from '../../components/icon.tsx';
import { Trail, type TrailStep } from '../../components/trail.tsx';
import { findCause } from '../../fleet/causes.ts';
import type { RecordedChange } from '../../fleet/changes.ts';
import { type Effect, type Effects, findEffects, isConfirmed, isReloaded } from '../../fleet/effects.ts';
import { followFiles, getFileName } from '../../fleet/files.ts';
import { mayUndo, openUndo } from '../../fleet/lazy-undo.tsx';
import { toPlainText } from '../../fleet/phrase.ts';
import { formatAuthorName, problems } from '../../fleet/problems.ts';
import type { Stop } from '../../fleet/rollout-text.ts';
import { listRolloutsUnder } from '../../fleet/rollouts.ts';
import { findConfiguration, listStops, watchConfigurations, watchReports } from '../../releases/configurations.ts';
import { buildHref } from '../../routing/route.ts';
import { escapeInvisible } from '../../store/bytes.ts';
import { formatDayAndTime } from '../../text/relative-time.ts';
import { formatTime as clock, t } from '../../text/text.ts';
import { formatUniqueList, useDependentServices } from './key-readers.ts';
import type { OpenKey } from './open-key.ts';

export function LatestChange({ open }: { open: OpenKey }): JSX.Element | null {
  useEffect(followFiles, []);
  useEffect(watchConfigurations, []);
  useEffect(watchReports, []);
  const state = findConfiguration(open.key);
  const stops = state === undefined ? [] : listStops(state.prefix);
  const groups = state === undefined ? [] : listRolloutsUnder(state.prefix);
  // Instances that still run their previous values say nothing about the change.
  const isSettled = stops.length === 0 && !groups.some(isRollingOut);
  const services = useDependentServices(open.key);
  const change = open.versions.value[0]?.change;
  // Reserve space for the trail, so that the value does not shift when it appears.
  if (change === undefined) return open.pair.value === undefined ? null : <div class="after" />;
  return (
    <section class="after" aria-label={t('Latest change')}>
      <Trail steps={[...buildSteps(change, isSettled ? services : []), ...buildRolloutSteps(stops, groups)]} />
      {state === undefined ? null : (
        <a class="btn" href={buildHref('releases', state.prefix)}>
          {state.kind === 'canary' ? t('View canary') : t('View release {n}', { n: state.record.release })}
        </a>
      )}
      {mayUndo(open.key) && open.draft.value === undefined ? (
        <button type="button" class="btn" onClick={() => openUndo(change)}>
          <Icon shape="undo" /> {t('Undo…')}
        </button>
      ) : null}
    </section>
  );
}

function buildSteps(change: RecordedChange, services: readonly ServiceStatus[]): TrailStep[] {
  const { author, time, type, revision } = change;
  const authorName = formatAuthorName(author);
  const saved =
    type === 'delete'
      ? authorName === ''
        ? t('Deleted')
        : t('Deleted by {name}', { name: authorName })
      : authorName === ''
        ? t('Saved')
        : t('Saved by {name}', { name: authorName });
  if (time === undefined) return [{ title: saved, detail: t('revision {n}', { n: revision }) }];
  return [
    { title: saved, detail: formatStepTime(time) },
    ...buildFileSteps(findEffects(change)),
    ...services.flatMap((service) => buildServiceSteps(service, change)),
  ];
}

function buildRolloutSteps(stops: readonly Stop[], groups: readonly GroupProgress[]): TrailStep[] {
  const [stop] = stops;
  if (stop !== undefined) return [{ title: toPlainText(stop.headline), detail: stop.details[0] ?? '', state: 'bad' }];
  return groups.filter(isRollingOut).map(({ group, members }) => ({
    title: t('Rolling out {name}', { name: escapeInvisible(group) }),
    detail: t('{n} of {all}', { n: members.filter(({ state }) => state === 'current').length, all: members.length }),
    state: 'go',
  }));
}

/** Includes seconds, because the steps happen in quick succession. */
function formatStepTime(ms: number): string {
  return new Date(ms).toDateString() === new Date().toDateString() ? clock(ms) : formatDayAndTime(ms);
}

function buildFileSteps({ failed, written }: Effects): TrailStep[] {
  const reloaded = written.filter(isReloaded);
  const last = (effects: readonly Effect[], field: 'writtenAt' | 'reloadedAt') =>
    formatStepTime(Math.max(...effects.map(({ report }) => parseTime(report[field]) ?? 0)));
  const hosts = (effects: readonly Effect[]) => formatUniqueList(effects.map(({ file }) => file.host));
  const names = (effects: readonly Effect[]) => formatUniqueList(effects.map(({ file }) => getFileName(file)));
  const steps: TrailStep[] = [];
  if (written.length > 0) {
    steps.push({
      title: t('{file} updated', { file: names(written) }),
      detail: t('{hosts} at {time}', { hosts: hosts(written), time: last(written, 'writtenAt') }),
    });
  }
  if (reloaded.length > 0) {
    const programs = formatUniqueList(reloaded.map(({ file }) => file.program ?? file.host));
    steps.push({
      title: reloaded.every(isConfirmed)
        ? t('{programs} reloaded', { programs })
        : t('Reload sent to {programs}, not confirmed', { programs }),
      detail: last(reloaded, 'reloadedAt'),
    });
  }
  if (failed.length > 0) {
    const [first] = failed;
    steps.push({
      title: t('{file} failed to update', { file: names(failed) }),
      detail: t('{hosts}: {reason}', { hosts: hosts(failed), reason: first!.file.refused?.message ?? '' }),
      state: 'bad',
    });
  }
  return steps;
}

/** Omits a service that is unhealthy for an unrelated reason. */
function buildServiceSteps(
  { name, healthy, total, instances }: ServiceStatus,
  { revision }: RecordedChange,
): TrailStep[] {
  const detail = t('{n} of {all}', { n: healthy, all: total });
  const title = instances.some(isUnchecked) ? t('{name} is unchecked', { name }) : t('{name} is healthy', { name });
  const problem = problems.value.find(({ kind, subject }) => kind === 'service' && subject === name);
  if (problem === undefined) return healthy === total && healthy > 0 ? [{ title, detail }] : [];
  const isCause = findCause(problem)?.change.revision === revision;
  return isCause ? [{ title: problem.title, detail, state: 'bad' }] : [];
}

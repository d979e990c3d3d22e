/**
 * Shows what caused a file's failure, as far as the revision history proves it: a user's change, a service outage, or
 * both.
 */
import type { JSX } from 'preact';
import { Trail, type TrailStep } from '../../components/trail.tsx';
import { findCause, findFailedService } from '../../fleet/causes.ts';
import { getFileName, type RenderedFile } from '../../fleet/files.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import type { FleetProblem } from '../../fleet/problem-text.ts';
import { formatAuthorName, problems } from '../../fleet/problems.ts';
import { toDisplayText } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';

export function FileTrail({ file, problem }: { file: RenderedFile; problem: FleetProblem }): JSX.Element | null {
  const { since, program } = file;
  const change = findCause(problem)?.change;
  const service = findServiceProblem(file);
  const steps: TrailStep[] = [];
  if (change?.time !== undefined) {
    const key = toDisplayText(change.key);
    const values = { who: formatAuthorName(change.author), key: key.slice(key.lastIndexOf('/') + 1) };
    steps.push({ title: t('{who} changed {key}', values), detail: formatPastTime(change.time) });
  }
  if (service?.since !== undefined) steps.push({ title: service.title, detail: formatPastTime(service.since) });
  if (steps.length === 0 || since === undefined) return null;
  const title =
    program === undefined
      ? t('{file} failed to update', { file: getFileName(file) })
      : t('{program} rejected the file', { program });
  return <Trail steps={[...steps, { title, detail: formatPastTime(since), state: 'bad' }]} />;
}

/** Finds the service problem that caused the file to fail. */
export function findServiceProblem(file: RenderedFile): FleetProblem | undefined {
  const name = findFailedService(file)?.name;
  return problems.value.find(({ kind, subject }) => kind === 'service' && subject === name);
}

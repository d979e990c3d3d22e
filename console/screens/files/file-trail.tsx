/**
 * What happened before a file was refused: a change by a person, and a service that stopped working. Only facts in time, and
 * only where the records connect them: the service reads the key, and the file depends on the service.
 */
import type { JSX } from 'preact';
import { nameOf, type RenderedFile, readsService } from '../../fleet/files.ts';
import { moment } from '../../fleet/phrase.ts';
import { type Problem, personOf, problems } from '../../fleet/problems.ts';
import { type Step, Trail } from '../../parts/trail.tsx';
import { shown } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';

/** A service that failed longer than this before the file is left out. */
const BEFORE_MAX_MS = 15 * 60_000;

export function FileTrail({ file }: { file: RenderedFile }): JSX.Element | null {
  const { since, program } = file;
  const service = serviceBefore(file);
  if (service === undefined || since === undefined) return null;
  const { undo, title } = service;
  const steps: Step[] = [];
  if (undo?.time !== undefined) {
    const key = shown(undo.key);
    const values = { who: personOf(undo.author), key: key.slice(key.lastIndexOf('/') + 1) };
    steps.push({ title: t('{who} changed {key}', values), detail: moment(undo.time) });
  }
  steps.push({ title, detail: moment(service.since!) });
  const last =
    program === undefined
      ? t('{file} failed to update', { file: nameOf(file) })
      : t('{program} rejected the file', { program });
  steps.push({ title: last, detail: moment(since), state: 'bad' });
  return <Trail steps={steps} />;
}

/** The service that failed shortly before the file was refused. */
export function serviceBefore(file: RenderedFile): Problem | undefined {
  const { since, state } = file;
  if (state !== 'failed' || since === undefined) return undefined;
  return problems.value.find((problem) => isBefore(problem, file, since));
}

function isBefore({ kind, subject, since }: Problem, file: RenderedFile, refusedAt: number): boolean {
  if (kind !== 'service' || since === undefined || !readsService(file, subject)) return false;
  return since <= refusedAt && refusedAt - since <= BEFORE_MAX_MS;
}

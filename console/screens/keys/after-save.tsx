/** What the last change of a key set off, and its undo. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Change } from '../../fleet/changes.ts';
import { nameOf, type RenderedFile } from '../../fleet/files.ts';
import { personOf } from '../../fleet/problems.ts';
import type { Service } from '../../fleet/services.ts';
import { UndoLater } from '../../fleet/undo-later.tsx';
import { Icon } from '../../parts/icon.tsx';
import { type Step, Trail } from '../../parts/trail.tsx';
import { mayWriteKey } from '../../store/permissions.ts';
import { time as clock, t } from '../../text/text.ts';
import { when } from '../../text/when.ts';
import { joined, useFilesOf, useServicesOf } from './files-of-key.ts';
import type { OpenKey } from './open-key.ts';

/** A file that is written later than this after a change was written because of something else. */
const EFFECT_MS = 5 * 60_000;

export function AfterSave({ open }: { open: OpenKey }): JSX.Element | null {
  const [asked, ask] = useState(false);
  const files = useFilesOf(open.key);
  const services = useServicesOf(open.key);
  const change = open.versions.value[0]?.change;
  // Keeps the place of the trail, so that the value does not move when it comes.
  if (change === undefined) return open.pair.value === undefined ? null : <div class="after" />;
  return (
    <section class="after" aria-label={t('Latest change')}>
      <Trail steps={stepsOf(change, files, services)} />
      {mayWriteKey(open.key) && open.draft.value === undefined ? (
        <button type="button" class="btn" onClick={() => ask(true)}>
          <Icon shape="undo" /> {t('Undo…')}
        </button>
      ) : null}
      {asked ? <UndoLater change={change} onClose={() => ask(false)} /> : null}
    </section>
  );
}

export function stepsOf(change: Change, files: readonly RenderedFile[], services: readonly Service[]): Step[] {
  const { author, time, type, revision } = change;
  const who = personOf(author);
  const saved =
    type === 'delete'
      ? who === ''
        ? t('Deleted')
        : t('Deleted by {name}', { name: who })
      : who === ''
        ? t('Saved')
        : t('Saved by {name}', { name: who });
  if (time === undefined) return [{ title: saved, detail: t('revision {n}', { n: revision }) }];
  return [{ title: saved, detail: moment(time) }, ...fileSteps(time, files), ...services.map(serviceStep)];
}

/** The time with seconds, because the steps follow each other quickly. */
function moment(ms: number): string {
  return new Date(ms).toDateString() === new Date().toDateString() ? clock(ms) : when(ms);
}

function fileSteps(since: number, files: readonly RenderedFile[]): Step[] {
  const isEffect = (ms: number | undefined): ms is number => ms !== undefined && ms >= since && ms - since < EFFECT_MS;
  const failed = files.filter(({ state, since: at }) => state === 'failed' && at !== undefined && at >= since);
  const written = files.filter((file) => isEffect(file.writtenAt) && !failed.includes(file));
  const reloaded = written.filter((file) => isEffect(file.reloadedAt) && file.reloadedAt >= file.writtenAt!);
  const last = (times: readonly (number | undefined)[]) => moment(Math.max(...times.map((ms) => ms ?? 0)));
  const hosts = (of: readonly RenderedFile[]) => joined(of.map(({ host }) => host));
  const steps: Step[] = [];
  if (written.length > 0) {
    steps.push({
      title: t('{file} updated', { file: joined(written.map(nameOf)) }),
      detail: t('{hosts} at {time}', { hosts: hosts(written), time: last(written.map(({ writtenAt }) => writtenAt)) }),
    });
  }
  if (reloaded.length > 0) {
    const programs = reloaded.map(({ program, host }) => program ?? host);
    steps.push({
      title: t('{programs} reloaded', { programs: joined(programs) }),
      detail: last(reloaded.map(({ reloadedAt }) => reloadedAt)),
    });
  }
  if (failed.length > 0) {
    const [first] = failed;
    steps.push({
      title: t('{file} failed to update', { file: joined(failed.map(nameOf)) }),
      detail: t('{hosts}: {reason}', { hosts: hosts(failed), reason: first!.refused?.message ?? '' }),
      state: 'bad',
    });
  }
  return steps;
}

function serviceStep({ name, instances }: Service): Step {
  const passing = instances.filter(({ state }) => state === 'up').length;
  const detail = t('{n} of {all}', { n: passing, all: instances.length });
  if (passing === instances.length && passing > 0) return { title: t('{name} is healthy', { name }), detail };
  return { title: t('{name} is not fully healthy', { name }), detail, state: 'bad' };
}

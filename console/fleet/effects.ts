/** The files that a change provably updated or broke. */
import { isReloadConfirmed, type PublishedTemplate } from '../../model/renderer-report.ts';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { createLookup } from '../components/lookup.ts';
import { toLossyText } from '../store/bytes.ts';
import { parseEffectiveOverride } from '../store/overrides.ts';
import { readChangeValues } from './change-details.ts';
import type { RecordedChange } from './changes.ts';
import { readsPrefix, readsService } from './file-details.ts';
import { files, type RenderedFile } from './files.ts';
import { findRenderAfter, RENDER_DELAY_MS_MAX, type Render } from './renders.ts';
import { roots } from './services.ts';

export interface Effect {
  readonly file: RenderedFile;
  /** The report from the render that the change triggered. */
  readonly report: PublishedTemplate;
}

export interface Effects {
  /** Still failing because of the change. */
  readonly failed: readonly Effect[];
  readonly written: readonly Effect[];
  /** Files that read the key and are being rendered. */
  readonly pending: readonly RenderedFile[];
}

/** Each file costs a few requests. Failed files are examined first. */
const FILES_MAX = 20;

export function findEffects(change: RecordedChange): Effects {
  const readers = findDependentFiles(change);
  const renders = readers
    .toSorted((a, b) => Number(b.state === 'failed') - Number(a.state === 'failed'))
    .slice(0, FILES_MAX)
    .flatMap((file) => {
      const render = findRenderAfter(file, change.revision);
      return render !== undefined && isSoleCause(change, render) ? { file, ...render } : [];
    });
  return {
    failed: renders.filter(
      ({ file, report, followsSuccess }) =>
        followsSuccess && report.state === 'failed' && report.failedAt === file.report?.failedAt,
    ),
    written: renders.filter(({ report }) => report.state === 'ok' && report.onDisk === 'same'),
    pending: readers.filter(({ state, report }) => state === 'waiting' && (report?.revision ?? 0) <= change.revision),
  };
}

export const isReloaded = ({ report: { reloadedAt = '', writtenAt = '' } }: Effect): boolean =>
  reloadedAt !== '' && reloadedAt >= writtenAt;

export const isConfirmed = ({ report }: Effect): boolean => isReloadConfirmed(report) !== false;

function findDependentFiles(change: RecordedChange): RenderedFile[] {
  const key = toLossyText(change.key);
  const [service] = toLossyText(findOverriddenInstance(change) ?? '').split('/');
  return files.value.filter((file) => readsPrefix(file, key) || (service !== '' && readsService(file, service!)));
}

/** An override affects files indirectly, through the keys that the agent then writes for the instance. */
export function isSoleCause(change: RecordedChange, { inputs }: Render): boolean {
  const instance = findOverriddenInstance(change);
  const isApplied = ({ key, revision, time = 0 }: RecordedChange) =>
    instance !== undefined &&
    revision > change.revision &&
    time - (change.time ?? 0) <= RENDER_DELAY_MS_MAX &&
    roots.value.some((root) => key === root + instance);
  return inputs.every((input) => input.revision === change.revision || isApplied(input));
}

const lookup = createLookup<boolean>();

/** Returns `<name>/<id>` if the change drained or resumed an instance. */
function findOverriddenInstance(change: RecordedChange): string | undefined {
  if (!change.key.startsWith(OVERRIDES_PREFIX)) return undefined;
  const changesState = lookup(`${change.revision} ${change.key}`, async () => {
    const [before, after] = (await readChangeValues(change)).map(parseEffectiveOverride);
    return before!.state !== after!.state;
  });
  return changesState === true ? change.key.slice(OVERRIDES_PREFIX.length) : undefined;
}

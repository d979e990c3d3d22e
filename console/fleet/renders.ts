/**
 * Correlates changes with renders by revision. A change caused a render only if it is the sole change to the file's
 * keys between two consecutive outputs in the renderer's report history. Timestamps can only rule a change out.
 */
import { DEFAULT_ROOTS } from '../../model/fleet/records.ts';
import { type PublishedTemplate, parsePublishedTemplate } from '../../model/renderer-report.ts';
import { createLookup } from '../components/lookup.ts';
import { fromText, toLossyText } from '../store/bytes.ts';
import { readKey } from '../store/keys.ts';
import { readChangesBetween } from './change-details.ts';
import { type RecordedChange, readChanges } from './changes.ts';
import { listKeys, overlapsPrefix } from './file-details.ts';
import type { RenderedFile } from './files.ts';

export interface Render {
  readonly report: PublishedTemplate;
  /** The file was up to date before this render. */
  readonly followsSuccess: boolean;
  /** All changes to the file's keys since its previous output, newest first. Never empty. */
  readonly inputs: readonly RecordedChange[];
}

/** Maximum number of reports listed per file, and maximum number read to find the next result. */
const REPORTS_MAX = 500;
const READS_MAX = 8;
/** With more keys than this, the file's prefixes are searched instead. */
const KEYS_MAX = 10;
/** A render reported more than this long after its last input had another cause, such as a template edit. */
export const RENDER_DELAY_MS_MAX = 60_000;

/** A number means that there is no result yet as of the report at that revision. */
type SearchResult = Render | number | undefined;

const lookup = createLookup<SearchResult>();

/** Finds the first render of `file` that included `revision`. Undefined while loading or if the history has none. */
export function findRenderAfter(file: RenderedFile, revision: number): Render | undefined {
  const { key, modRevision, state, report } = file;
  if (modRevision <= revision || (state !== 'failed' && (report?.revision ?? 0) < revision)) return undefined;
  // A result is final, so later reports cause no further requests.
  let found: SearchResult = revision;
  while (typeof found === 'number' && found < modRevision) {
    found = lookup(`${revision} ${found} ${key}`, () => readRenderAfter(file, revision));
  }
  return typeof found === 'number' ? undefined : found;
}

/** Finds the render that started the file's current failure. */
export function findFailedRender(file: RenderedFile): Render | undefined {
  if (file.state !== 'failed') return undefined;
  const found = lookup(`failed ${file.since} ${file.key}`, () => readFailedRender(file));
  return typeof found === 'number' ? undefined : found;
}

async function readRenderAfter(file: RenderedFile, revision: number): Promise<SearchResult> {
  const { changes, next } = await readChanges(file.key, { limit: REPORTS_MAX, from: revision + 1 }, true);
  if (next !== '') return undefined;
  let before = await readReport(file, revision);
  for (const update of changes.toReversed().slice(0, READS_MAX)) {
    const after = await readReport(file, update.revision);
    // A restarted renderer has a new lease, and may have a new template.
    if (before === undefined || after?.lease !== before.lease) return undefined;
    const { state, revision: rendered = 0 } = after.report;
    if (state === 'waiting') continue;
    const isResult = state === 'failed' ? before.report.state !== 'failed' : rendered >= revision;
    if (isResult) return describeRender(before.report, after.report, update);
    // A report keeps its previous error while the new output is being checked, so the result may still follow.
    if (rendered < revision) before = after;
  }
  return changes.length < READS_MAX ? Math.max(file.modRevision, changes[0]?.revision ?? 0) : undefined;
}

async function readFailedRender(file: RenderedFile): Promise<Render | undefined> {
  const { changes } = await readChanges(file.key, { limit: REPORTS_MAX }, true);
  const updates = changes.filter(({ revision }) => revision <= file.modRevision);
  // All reports of one failure have the same `failedAt`, so a binary search finds the report before them.
  let [low, high] = [0, updates.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    const found = await readReport(file, updates[middle]!.revision);
    if (found?.report.failedAt === file.report?.failedAt) low = middle + 1;
    else high = middle;
  }
  for (const { revision } of updates.slice(low, low + READS_MAX)) {
    const state = (await readReport(file, revision))?.report.state;
    if (state === 'waiting') continue;
    const render = state === 'ok' ? await readRenderAfter(file, revision) : undefined;
    return typeof render === 'object' && render.report.failedAt === file.report?.failedAt ? render : undefined;
  }
  return undefined;
}

async function readReport({ key }: RenderedFile, revision: number) {
  const { pair } = await readKey(key, revision);
  const report = pair && parsePublishedTemplate(toLossyText(pair.value));
  return report && { report, lease: pair.lease };
}

async function describeRender(
  before: PublishedTemplate,
  report: PublishedTemplate,
  update: RecordedChange,
): Promise<Render | undefined> {
  if (before.revision === undefined) return undefined;
  const hasOutput = (report.revision ?? 0) > before.revision;
  // Only these steps can fail because of keys without producing output.
  if (!hasOutput && !/^(?:render|guard):/.test(report.error ?? '')) return undefined;
  const keys = [...new Set([...listKeys(before), ...listKeys(report)])];
  const [first, last] = [before.revision + 1, hasOutput ? report.revision! : update.revision];
  const pages = await Promise.all(
    (keys.length > KEYS_MAX ? [...new Set([...report.prefixes, ...DEFAULT_ROOTS])] : keys).map((key) =>
      readChangesBetween(fromText(key), first, last),
    ),
  );
  if (pages.includes(undefined)) return undefined;
  const inputs = pages
    .flatMap((page) => page!)
    .filter(({ key }) => overlapsPrefix(keys, toLossyText(key)))
    .sort((a, b) => b.revision - a.revision);
  const isPrompt = (update.time ?? 0) - (inputs[0]?.time ?? Number.NEGATIVE_INFINITY) <= RENDER_DELAY_MS_MAX;
  return isPrompt ? { report, followsSuccess: before.state === 'ok', inputs } : undefined;
}

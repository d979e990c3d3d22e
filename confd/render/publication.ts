/** Builds the template status for `--publish`. publisher.ts writes it to the store. */
import { relative } from 'node:path';
import { OUTPUT_BYTES_MAX, PUBLISHED_READS_MAX, type PublishedTemplate } from '../../model/renderer-report.ts';
import type { Failure } from '../events.ts';
import { summarizeReads } from '../keys/reads-summary.ts';
import { describeAction, expandActionPlaceholders, type ReloadAction } from '../reload/reload-action.ts';
import type { TemplateResource } from '../resources/template-resource.ts';
import { createExcerpt, type OnDisk, type OutputExcerpt, type TargetHistory } from '../targets/target-history.ts';
import { SEE_LOG, summarizeAction, summarizeFailure, summarizeRouting } from './brief-report.ts';
import type { KeyReader, KeyReaderIndex, UnitStatus } from './unit-types.ts';

/** Maximum length of a published error, which may quote command output. */
const ERROR_LENGTH_MAX = 4_096;

interface DescribedUnit extends KeyReader {
  readonly resource: TemplateResource;
  readonly history: TargetHistory;
  /** Whether any path that the unit read may be derived from a secret. */
  readonly hasSecretReads: boolean;
}

/** A template and its targets, as implemented in template-targets.ts. */
export interface DescribedTemplate {
  readonly resource: TemplateResource;
  readonly engine: PublishedTemplate['engine'];
  readonly units: Iterable<DescribedUnit>;
  status(): readonly UnitStatus[];
  describeServices(): Partial<PublishedTemplate>;
  describeRouting(): PublishedTemplate['routing'];
}

export interface DescribedReloads {
  readonly action: ReloadAction | undefined;
  readonly isConfirmed: boolean;
  readonly isVerified: boolean;
  readonly count: number;
  readonly lastMs: number | undefined;
  /** Time of the next retry after a failure. */
  readonly retryAtMs: number | undefined;
}

/**
 * `directory` contains the resource files. `readBy` tracks the keys that each target read. `rejection` is the reason
 * why the service is not using the files. For `isBrief`, see brief-report.ts.
 */
export function describeTemplate(
  template: DescribedTemplate,
  directory: string,
  reloads: DescribedReloads,
  readBy: KeyReaderIndex,
  rejection: Failure | undefined,
  isBrief: boolean,
): PublishedTemplate {
  const { file, index, src, dest, scopes, forEach, infersKeys } = template.resource;
  const units = [...template.units];
  const histories = units.map(({ history }) => history);
  const statuses = template.status();
  const failed = statuses.find((status) => status.error !== undefined);
  const failure = failed?.error ?? rejection;
  // With `for_each`, `dest` is only a pattern.
  const failedFile = failed === undefined || failed.dest === dest ? '' : `${failed.dest}: `;
  const error = isBrief ? failure && summarizeFailure(failure) : failure;
  const routing = template.describeRouting();
  const action = reloads.action && expandActionPlaceholders(reloads.action, dest);
  const isDone = statuses.every(({ state }) => state === 'in sync');
  const collectOutput = (pick: (history: TargetHistory) => OutputExcerpt | undefined) =>
    forEach === undefined ? histories[0] && pick(histories[0]) : joinOutputs(units, pick);
  const output = collectOutput((history) => history.output);
  const onDisk = findWorstState(histories.map((history) => history.onDisk));
  const current = onDisk === 'differs' ? collectOutput((history) => history.current) : undefined;
  const reads = units.some((unit) => unit.hasSecretReads) ? [] : units.flatMap((unit) => readBy.get(unit) ?? []);
  const summary = reads.length === 0 ? undefined : summarizeReads(reads, PUBLISHED_READS_MAX);
  const prefixes = infersKeys ? (summary ?? []).map((path) => path.replace(/\/$/, '')) : scopes;
  return {
    // Without a resource file, only the destination is unique on the host.
    resource: infersKeys ? dest : `${relative(directory, file)}${index === 0 ? '' : `#${index + 1}`}`,
    template: src,
    dest,
    engine: template.engine,
    prefixes: prefixes.map((scope) => scope || '/'),
    reads: summary,
    ...template.describeServices(),
    routing: isBrief ? routing && summarizeRouting(routing) : routing,
    state: error !== undefined ? 'failed' : isDone ? 'ok' : 'waiting',
    revision: findLatest(histories.map(({ revision }) => revision)),
    error: error && truncateText(`${error.stage}: ${failedFile}${error.message}`),
    nextRetry: error && toIsoTime(reloads.retryAtMs),
    renderedAt: toIsoTime(findLatest(histories.map(({ renderedAtMs }) => renderedAtMs))),
    writtenAt: toIsoTime(findLatest(histories.map(({ writtenAtMs }) => writtenAtMs))),
    checkedAt: toIsoTime(findLatest(histories.map(({ checkedAtMs }) => checkedAtMs))),
    reload: action && truncateText(isBrief ? summarizeAction(action) : describeAction(action)),
    reloadConfirmed: reloads.action && reloads.isConfirmed,
    verifiesReloads: reloads.action && reloads.isVerified ? true : undefined,
    reloadedAt: toIsoTime(reloads.lastMs),
    reloads: reloads.count,
    onDisk,
    output: output?.text,
    outputTruncated: output?.truncated ? true : undefined,
    current: current?.text,
    currentTruncated: current?.truncated ? true : undefined,
  };
}

/** Adds errors for invalid resource files, whose last valid version remains in use. */
export function withFileErrors(
  templates: readonly PublishedTemplate[],
  directory: string,
  errors: readonly { readonly file: string; readonly message: string }[],
  isBrief: boolean,
): PublishedTemplate[] {
  const all = [...templates];
  for (const { file, message } of errors) {
    const resource = relative(directory, file);
    const error = isBrief ? `the resource file is invalid; ${SEE_LOG}` : truncateText(message);
    const failure = { state: 'failed', error } as const;
    const at = all.findIndex((template) => template.resource === resource);
    if (at === -1) all.push({ resource, prefixes: [], reloads: 0, ...failure });
    else all[at] = { ...all[at]!, ...failure };
  }
  return all;
}

/** Concatenates several files like `--stdout` does, each preceded by a header line with its path. */
function joinOutputs(
  units: readonly DescribedUnit[],
  pick: (history: TargetHistory) => OutputExcerpt | undefined,
): OutputExcerpt | undefined {
  const outputs = units.flatMap(({ resource, history }) => {
    const output = pick(history);
    return output === undefined ? [] : [{ dest: resource.dest, output }];
  });
  if (outputs.length === 0) return undefined;
  let text = '';
  for (const { dest, output } of outputs) {
    text += `==> ${dest} <==\n${output.text}`;
    if (text.length > OUTPUT_BYTES_MAX) break;
  }
  const all = createExcerpt(Buffer.from(text));
  return { text: all.text, truncated: all.truncated || outputs.some(({ output }) => output.truncated) };
}

function truncateText(text: string): string {
  return text.length > ERROR_LENGTH_MAX ? `${text.slice(0, ERROR_LENGTH_MAX)}...` : text;
}

function toIsoTime(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString();
}

function findLatest(values: readonly (number | undefined)[]): number | undefined {
  const known = values.filter((value) => value !== undefined);
  return known.length === 0 ? undefined : Math.max(...known);
}

function findWorstState(states: readonly (OnDisk | undefined)[]): OnDisk | undefined {
  return (['missing', 'differs', 'same'] as const).find((state) => states.includes(state));
}

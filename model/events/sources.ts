/** The key ranges whose history the timeline reads. Each has its own limits, so a busy range hides nothing in the others. */
import { type ByteText, encodeUtf8 } from '../byte-text.ts';
import { CERTIFICATES_PREFIX } from '../certificates/record-keys.ts';
import { NODES_PREFIX } from '../fleet/node-record.ts';
import { MIGRATION_PREFIX, RESERVED_PREFIXES } from '../prefixes.ts';
import { CONFIGURATIONS_PREFIX, RELEASES_PREFIX, SUBSCRIBERS_PREFIX } from '../releases/prefixes.ts';
import { PUBLISHED_PREFIX } from '../renderer-report.ts';
import { OWNERS_PREFIX } from '../routes/owner-record.ts';
import { DRAINS_PREFIX } from '../services/drain-record.ts';
import { FAILURES_PREFIX } from '../services/failure.ts';
import { MARKERS_PREFIX } from '../services/hold-marker.ts';
import { NODE_DRAINS_PREFIX } from '../services/node-drain.ts';
import { OVERRIDES_PREFIX } from '../services/override.ts';
import { READS_PREFIX } from '../services/reads.ts';
import { isAnalysisUpdate } from '../traffic/analysis-records.ts';
import { ANALYSES_PREFIX, TRAFFIC_PREFIX } from '../traffic/prefix.ts';
import { type TimelineChange, toKeyText } from './event.ts';
import { mayForget } from './forget-events.ts';
import { parseReleaseKey } from './release-events.ts';
import { isCertificateKey } from './report-events.ts';
import type { ServiceScope } from './service-scope.ts';

/** From `from` up to, but not including, `to`. */
export interface SourceRange {
  readonly from: ByteText;
  readonly to: ByteText;
}

/** Sorts after every key, because no character of a key exceeds 255. */
export const END_OF_KEYS = '\u0100';

export interface TimelineSource {
  /** The prefix or key that names the source in messages. Empty for the keys of users. */
  readonly name: string;
  readonly ranges: readonly SourceRange[];
  /** The source is complete if these are readable. */
  readonly required: readonly SourceRange[];
  readonly needsValues: boolean;
  readonly isRelevant?: (change: TimelineChange) => boolean;
}

export function toPrefixRange(prefix: ByteText): SourceRange {
  const start = prefix.replace(/\xff+$/, '');
  const to =
    start === '' ? END_OF_KEYS : start.slice(0, -1) + String.fromCharCode(start.charCodeAt(start.length - 1) + 1);
  return { from: prefix, to };
}

export function intersectRanges(some: readonly SourceRange[], others: readonly SourceRange[]): SourceRange[] {
  return some.flatMap((a) =>
    others.flatMap((b) => {
      const [, from = ''] = [a.from, b.from].sort();
      const [to = ''] = [a.to, b.to].sort();
      return from < to ? { from, to } : [];
    }),
  );
}

function subtractPrefixes(range: SourceRange, prefixes: readonly ByteText[]): SourceRange[] {
  return prefixes.map(toPrefixRange).reduce(
    (rest, { from, to }) =>
      intersectRanges(rest, [
        { from: '', to: from },
        { from: to, to: END_OF_KEYS },
      ]),
    [range],
  );
}

export const coversRange = (prefixes: readonly ByteText[], range: SourceRange): boolean =>
  subtractPrefixes(range, prefixes).length === 0;

function createRecordSource(prefix: ByteText, isRelevant?: TimelineSource['isRelevant']): TimelineSource {
  const ranges = [toPrefixRange(prefix)];
  return { name: toKeyText(prefix), ranges, required: ranges, needsValues: true, ...(isRelevant && { isRelevant }) };
}

/** The prefixes that show whether a service exists, where it runs and what it reads. */
export const listScopePrefixes = (service: string, roots: readonly ByteText[]): ByteText[] =>
  [...roots, READS_PREFIX, TRAFFIC_PREFIX, FAILURES_PREFIX, OVERRIDES_PREFIX, MARKERS_PREFIX].map(
    (root) => `${root}${encodeUtf8(service)}/`,
  );

export function listFleetSources(roots: readonly ByteText[], service: string | undefined): TimelineSource[] {
  const suffix = service === undefined ? '' : `${encodeUtf8(service)}/`;
  const perService = [...roots, FAILURES_PREFIX, OVERRIDES_PREFIX, DRAINS_PREFIX];
  const traffic = [TRAFFIC_PREFIX, ...(service === undefined ? [] : [ANALYSES_PREFIX])];
  const others = [PUBLISHED_PREFIX, ...(service === undefined ? [] : [NODE_DRAINS_PREFIX, READS_PREFIX + suffix])];
  return [
    ...[...perService.map((root) => root + suffix), ...others].map((prefix) => createRecordSource(prefix)),
    // The traffic prefix of the whole fleet already contains the analyses and the owners.
    ...traffic.map((root) => createRecordSource(root + suffix, ({ key }) => !isAnalysisUpdate(key))),
    ...(service === undefined ? [] : [createRecordSource(OWNERS_PREFIX, ({ author }) => !author.automated)]),
    { ...createRecordSource(MARKERS_PREFIX + suffix, mayForget), needsValues: false },
    createRecordSource(NODES_PREFIX, ({ created, type }) => created || type === 'delete'),
    createRecordSource(CERTIFICATES_PREFIX, ({ key }) => isCertificateKey(key)),
  ];
}

export function listConfigurationSources(
  roots: readonly ByteText[],
  scope: ServiceScope | undefined,
): TimelineSource[] {
  const all = scope === undefined ? [''] : [...scope.reads];
  const isPrefix = (read: string): boolean => read === '' || read.endsWith('/');
  const reads = all.filter((read) => !all.some((outer) => outer !== read && isPrefix(outer) && read.startsWith(outer)));
  if (reads.length === 0) return [];
  const isRelevant = ({ key, type }: TimelineChange): boolean => {
    const record = parseReleaseKey(key);
    // Old releases are pruned, and a halt ends through an action that has its own event.
    if (record === undefined || (type === 'delete' && /^(\d+|halt)$/.test(record.name))) return false;
    return scope?.readsFrom(record.prefix) ?? true;
  };
  const records = [RELEASES_PREFIX, CONFIGURATIONS_PREFIX, SUBSCRIBERS_PREFIX].map((root) => ({
    ...createRecordSource(root, isRelevant),
    required: reads.map((read) => toPrefixRange(root + encodeUtf8(read))),
  }));
  const keys = reads.map((name): TimelineSource => {
    const key = encodeUtf8(name);
    const range = isPrefix(name) ? toPrefixRange(key) : { from: key, to: `${key}\0` };
    const ranges = subtractPrefixes(range, [...RESERVED_PREFIXES, MIGRATION_PREFIX, ...roots]);
    return { name, ranges, required: ranges, needsValues: false, isRelevant: ({ author }) => !author.automated };
  });
  return [...records, ...keys];
}

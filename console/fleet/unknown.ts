/** An empty list means "none" only if its keys have been read. Otherwise, these messages are shown instead. */
import { PUBLISHED_PREFIX } from '../../model/renderer-report.ts';
import { type Bytes, fromText, toDisplayText } from '../store/bytes.ts';
import type { PairMirror } from '../store/mirror.ts';
import { listReadablePrefixes } from '../store/permissions.ts';
import { formatList, t } from '../text/text.ts';
import { filesMirror } from './files.ts';
import { isFleetLoading, mirror, roots } from './services.ts';

/** Why the instances of a service, or of all services, are unknown; undefined if they are known. */
export function explainUnknownServices(name?: string): string | undefined {
  if (isFleetLoading.value) return t('Loading…');
  const directory = name === undefined ? '' : fromText(`${name}/`);
  return explainMissingData(
    mirror,
    roots.value.map((root) => root + directory),
  );
}

/** Why a report, or all reports, are unknown; undefined if they are known. */
export function explainUnknownFiles(id: Bytes = ''): string | undefined {
  return filesMirror.state.value === 'reading'
    ? t('Loading…')
    : explainMissingData(filesMirror, [PUBLISHED_PREFIX + id]);
}

function explainMissingData(source: PairMirror, prefixes: readonly Bytes[]): string | undefined {
  const unread = prefixes.filter((prefix) => source.state.value === 'failed' || !source.covers(prefix));
  if (unread.length === 0) return undefined;
  const values = { prefixes: formatList(unread.map((prefix) => toDisplayText(prefix))) };
  if (source.state.value === 'failed' && !source.isDenied) return t('Failed to read {prefixes}.', values);
  return prefixes.flatMap(listReadablePrefixes).length > 0
    ? t('Nothing found, but you do not have permission to read all of {prefixes}.', values)
    : t('You do not have permission to read {prefixes}.', values);
}

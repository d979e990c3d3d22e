/** Explains why a list of unreachable instances may be incomplete. */
import { NODES_PREFIX } from '../../../model/fleet/node-record.ts';
import { MARKERS_PREFIX } from '../../../model/services/hold-marker.ts';
import { READS_PREFIX } from '../../../model/services/reads.ts';
import { markers, nodeRecords, reads } from '../../fleet/records.ts';
import { isFleetLoading, mirror, roots } from '../../fleet/services.ts';
import { type Bytes, fromText, toDisplayText } from '../../store/bytes.ts';
import { formatList, t } from '../../text/text.ts';

const formatPrefixes = (prefixes: readonly Bytes[]) => ({
  prefixes: formatList(prefixes.map((prefix) => toDisplayText(prefix))),
});

/** Returns no messages if every record about `services` has been read. */
export function explainGaps(services: readonly string[]): string[] {
  if (isFleetLoading.value || reads.state.value === 'reading') return [t('Loading…')];
  const listDirectories = (root: Bytes) => services.map((name) => root + fromText(`${name}/`));
  const sources = [
    { source: nodeRecords, prefixes: [NODES_PREFIX] },
    { source: markers, prefixes: listDirectories(MARKERS_PREFIX) },
    { source: mirror, prefixes: roots.value.flatMap(listDirectories) },
  ];
  const denied = sources.flatMap(({ source, prefixes }) => prefixes.filter((prefix) => !source.covers(prefix)));
  // For `reads`, only a failure is a gap, because roles are usually granted just their own services' records.
  const failed = [...sources, { source: reads, prefixes: [READS_PREFIX] }].flatMap(({ source, prefixes }) =>
    source.state.value === 'failed' && !source.isDenied ? prefixes : [],
  );
  const reasons = [
    ...(denied.length > 0 ? [t('You do not have permission to read {prefixes}.', formatPrefixes(denied))] : []),
    ...(failed.length > 0 ? [t('Failed to read {prefixes}.', formatPrefixes(failed))] : []),
  ];
  return reasons.map((reason) => t('Some may not be listed. {reason}', { reason }));
}

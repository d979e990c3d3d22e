/**
 * Copies the cluster's history retention to a new member. The leader drives compaction, so a member with a shorter
 * retention would delete history once elected.
 */
import { httpGet } from '../../../client/transport/http-get.ts';
import type { TlsOptions } from '../../../client/transport/tls.ts';
import type { Member } from '../../../core/wire/messages.ts';
import { QUOTA_COMPACTION_METRIC, RETENTION_METRIC } from '../../config/retention.ts';
import type { SettingsFile } from '../setup/settings-file.ts';

const TIMEOUT_MS = 5000;
const RETENTION_VARIABLE = 'ETCD_AUTO_COMPACTION_RETENTION';

export interface ReportedRetention {
  readonly mode: string;
  /** Seconds or revisions; 0 for no retention. */
  readonly amount: number;
  /** With an `amount` of 0, tells a member without a setting from one that never compacts. */
  readonly dropsHistoryForSpace?: boolean;
}

/** Updates `file` without saving it. Returns a message that describes the chosen retention. */
export async function inheritRetention(
  file: SettingsFile,
  peers: readonly Member[],
  tls: TlsOptions | undefined,
): Promise<string> {
  const { [RETENTION_VARIABLE]: own, ETCD_AUTO_COMPACTION_MODE: ownMode = 'periodic' } = file.variables;
  if (own !== undefined) return `history retention: ${own}, as already set in ${file.path}`;
  const started = peers.filter(({ clientURLs }) => clientURLs.length > 0);
  const longest = findLongestRetention(await Promise.all(started.map((peer) => fetchRetention(peer, tls))));
  if (longest === undefined) {
    return `history retention: up to the quota, because the cluster's setting is unknown; set ${RETENTION_VARIABLE} in ${file.path} to match the other members`;
  }
  const { mode, amount, dropsHistoryForSpace } = longest;
  if (amount === 0 && dropsHistoryForSpace) return 'history retention: up to the quota, as in the cluster';
  const duration = amount % 3600 === 0 ? `${amount / 3600}h` : `${amount}s`;
  const text = mode === 'revision' || amount === 0 ? String(amount) : duration;
  file.set(
    { [RETENTION_VARIABLE]: text, ...(mode !== ownMode && { ETCD_AUTO_COMPACTION_MODE: mode }) },
    { force: true },
  );
  return `history retention: ${amount === 0 ? 'unlimited' : text}${mode === 'revision' ? ' revisions' : ''}, as in the cluster`;
}

/** Returns undefined if some member might retain more, because its setting is unknown or uses a different unit. */
export function findLongestRetention(
  reported: readonly (ReportedRetention | undefined)[],
): ReportedRetention | undefined {
  const known = reported.filter((retention) => retention !== undefined).sort((a, b) => b.amount - a.amount);
  const [longest] = known;
  const unset = known.filter(({ amount }) => amount === 0);
  if (unset.length > 0) return unset.find(({ dropsHistoryForSpace }) => !dropsHistoryForSpace) ?? unset[0];
  return reported.every((retention) => retention?.mode === longest?.mode) ? longest : undefined;
}

/** Returns undefined if the member is unreachable or runs etcd. */
async function fetchRetention(
  { clientURLs }: Member,
  tls: TlsOptions | undefined,
): Promise<ReportedRetention | undefined> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await Promise.any(clientURLs.map((url) => httpGet(url, '/metrics', tls, signal))).catch(
    () => undefined,
  );
  const pattern = new RegExp(`^${RETENTION_METRIC}\\{mode="(periodic|revision)"\\} ([\\d.]+)$`, 'm');
  const [, mode, amount] = pattern.exec(response?.text ?? '') ?? [];
  const dropsHistoryForSpace = response?.text.includes(`\n${QUOTA_COMPACTION_METRIC} 1\n`) === true;
  return mode === undefined ? undefined : { mode, amount: Number(amount), dropsHistoryForSpace };
}

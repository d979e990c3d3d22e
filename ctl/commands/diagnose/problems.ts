/** Parses a Roster member's self-reported state and problems from /metrics (see server/member/problems). */
import { PRODUCTION_SETTING_METRIC, type ProductionSettings } from '../../../model/production-settings.ts';

export interface MemberProblem {
  readonly severity: 'wrong' | 'warning';
  readonly text: string;
  readonly remedy: string;
}

/** Returns undefined for other servers, such as etcd. */
export function parseProblems(metrics: string): readonly MemberProblem[] | undefined {
  if (!/^roster_member_problems /m.test(metrics)) return undefined;
  return [...metrics.matchAll(/^roster_member_problem\{(.*)\} 1$/gm)].map(([, labels]) => {
    const { severity, text = '', remedy = '' } = parseLabels(labels!);
    return { severity: severity === 'wrong' ? 'wrong' : 'warning', text, remedy };
  });
}

export function parseProductionSettings(metrics: string): Partial<ProductionSettings> {
  const lines = metrics.matchAll(new RegExp(`^${PRODUCTION_SETTING_METRIC}\\{(.*)\\} (\\d)$`, 'gm'));
  return Object.fromEntries([...lines].map(([, labels, value]) => [parseLabels(labels!).name, value === '1']));
}

/** Metrics to check before stopping a member. A field is undefined if the member does not report it, or has not yet. */
export interface MemberReadiness {
  /** IDs of the peers that the member is connected to. */
  readonly connected: ReadonlySet<string>;
  readonly databaseBytes: number | undefined;
  readonly diskFreeBytes: number | undefined;
  /** When the member last sent a snapshot to a client, or 0 if it has sent none since startup. */
  readonly snapshotAtMs: number | undefined;
  /** When the last reported backup was saved, or 0 if none has been reported. */
  readonly backupAtMs?: number | undefined;
  /** The size of the history, if the member has no retention and does not report that compaction is turned off. */
  readonly unboundedHistoryBytes?: number | undefined;
}

export function parseMemberReadiness(metrics: string): MemberReadiness {
  const readMetric = (name: string) => {
    const text = new RegExp(`^${name} (\\S+)$`, 'm').exec(metrics)?.[1];
    return text === undefined ? undefined : Number(text.replace('+Inf', 'Infinity'));
  };
  const peers = metrics.matchAll(/^etcd_network_active_peers\{(.*)\} 1$/gm);
  const snapshotAt = readMetric('roster_snapshot_sent_seconds');
  const backupAt = readMetric('roster_backup_saved_seconds');
  const isUnbounded =
    /^roster_auto_compaction_retention\{.*\} 0$/m.test(metrics) && readMetric('roster_quota_compaction_enabled') !== 0;
  return {
    connected: new Set([...peers].map(([, labels]) => parseLabels(labels!).Remote ?? '')),
    databaseBytes: readMetric('roster_db_file_bytes'),
    diskFreeBytes: readMetric('roster_disk_free_bytes'),
    snapshotAtMs: snapshotAt === undefined ? undefined : snapshotAt * 1000,
    backupAtMs: backupAt === undefined ? undefined : backupAt * 1000,
    unboundedHistoryBytes: isUnbounded ? readMetric('roster_store_history_bytes') : undefined,
  };
}

/** Parses a label set in the Prometheus text format. */
function parseLabels(text: string): Partial<Record<string, string>> {
  const found = text.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g);
  return Object.fromEntries(
    [...found].map(([, name, value]) => [
      name!,
      value!.replace(/\\(.)/g, (_, character: string) => (character === 'n' ? '\n' : character)),
    ]),
  );
}

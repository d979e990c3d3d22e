/** Reads from /metrics what a member of Roster says of itself, and what is wrong with it (server/member/problems). */
import { PRODUCTION_SETTING_METRIC, type ProductionSettings } from '../../../model/production-settings.ts';

export interface MemberProblem {
  readonly severity: 'wrong' | 'warning';
  readonly text: string;
  readonly remedy: string;
}

/** `older`: a Roster that does not report its problems yet. Undefined: another server, such as etcd. */
export function readProblems(metrics: string): readonly MemberProblem[] | 'older' | undefined {
  if (!/^roster_member_problems /m.test(metrics)) return isRoster(metrics) ? 'older' : undefined;
  return [...metrics.matchAll(/^roster_member_problem\{(.*)\} 1$/gm)].map(([, labels]) => {
    const { severity, text = '', remedy = '' } = labelsOf(labels!);
    return { severity: severity === 'wrong' ? 'wrong' : 'warning', text, remedy };
  });
}

export function readProductionSettings(metrics: string): Partial<ProductionSettings> {
  const lines = metrics.matchAll(new RegExp(`^${PRODUCTION_SETTING_METRIC}\\{(.*)\\} (\\d)$`, 'gm'));
  return Object.fromEntries([...lines].map(([, labels, value]) => [labelsOf(labels!).name, value === '1']));
}

/** Whether these are metrics of Roster. */
export function isRoster(metrics: string): boolean {
  return /^roster_store_/m.test(metrics);
}

/** What matters before a member is stopped. Undefined: it does not tell, or not yet. */
export interface MemberReserves {
  /** The ids of the members to which it is connected. */
  readonly connected: ReadonlySet<string>;
  readonly databaseBytes: number | undefined;
  readonly diskFreeBytes: number | undefined;
  /** When it last sent a snapshot to a client; 0: not since its start. */
  readonly snapshotAtMs: number | undefined;
  /** When the last reported backup was saved; 0: never. */
  readonly backupAtMs?: number | undefined;
}

export function readReserves(metrics: string): MemberReserves {
  const number = (name: string) => {
    const text = new RegExp(`^${name} (\\S+)$`, 'm').exec(metrics)?.[1];
    return text === undefined ? undefined : Number(text.replace('+Inf', 'Infinity'));
  };
  const peers = metrics.matchAll(/^etcd_network_active_peers\{(.*)\} 1$/gm);
  const snapshotAt = number('roster_snapshot_sent_seconds');
  const backupAt = number('roster_backup_saved_seconds');
  return {
    connected: new Set([...peers].map(([, labels]) => labelsOf(labels!).Remote ?? '')),
    databaseBytes: number('roster_db_file_bytes'),
    diskFreeBytes: number('roster_disk_free_bytes'),
    snapshotAtMs: snapshotAt === undefined ? undefined : snapshotAt * 1000,
    backupAtMs: backupAt === undefined ? undefined : backupAt * 1000,
  };
}

/** The labels of a line in Prometheus' text format. */
function labelsOf(text: string): Partial<Record<string, string>> {
  const found = text.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g);
  return Object.fromEntries(
    [...found].map(([, name, value]) => [
      name!,
      value!.replace(/\\(.)/g, (_, character: string) => (character === 'n' ? '\n' : character)),
    ]),
  );
}

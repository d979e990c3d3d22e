/** The `doctor --production` checklist. An item passes only if the cluster confirms it. */
import type { ProductionSettings } from '../../../model/production-settings.ts';
import { formatShortHexId } from '../../output/text.ts';
import { HOUR_MS, type Note, SNAPSHOT_AGE_MS_MAX } from './before-upgrade.ts';
import type { ClusterReport } from './findings.ts';

export interface ProductionCheckResult {
  readonly result: 'pass' | 'fail' | 'unknown';
  readonly detail?: string;
}

export interface ChecklistItem extends Note, Pick<ProductionCheckResult, 'result'> {
  readonly check: keyof typeof CHECKS;
}

/** The title and suggested fix for each check. */
const CHECKS = {
  authentication: ['Authentication', 'Run rosterctl user add root, then rosterctl auth enable.'],
  client_tls: ['TLS on the client port', 'Use https:// in --listen-client-urls (docs/tls.md).'],
  peer_tls: ['TLS on the peer port', 'Use https:// in --listen-peer-urls (docs/tls.md).'],
  peer_trust: ['Separate peer trust', 'Set --peer-trusted-ca-file to a CA that signs only for members.'],
  compaction: ['Automatic compaction', 'Set --auto-compaction-retention, for example to 24h.'],
  backup: ['Recent backup', 'Enable roster-backup.timer, or schedule rosterctl backup --report.'],
  voters: ['Odd number of voters, at least 3', 'Run three or five voting members.'],
  https: ['HTTPS on the load balancers', 'Run rosterctl certificate list for the causes (docs/https.md).'],
} as const;

const UNKNOWN_RESULT: ProductionCheckResult = { result: 'unknown' };
const UNKNOWN_REMEDY = 'This check needs an answer from Roster members. Check that every member is reachable.';

const passIf = (condition: boolean): ProductionCheckResult => ({ result: condition ? 'pass' : 'fail' });

export function checkProduction(
  examination: ClusterReport,
  isAuthEnabled: boolean | undefined,
  https: ProductionCheckResult | undefined,
  nowMs: number = Date.now(),
): ChecklistItem[] {
  const settings = ['client_tls', 'peer_tls', 'peer_trust', 'compaction'] as const;
  return [
    toItem('authentication', isAuthEnabled === undefined ? UNKNOWN_RESULT : passIf(isAuthEnabled)),
    ...settings.map((setting) => toItem(setting, checkSetting(examination, setting))),
    toItem('backup', checkBackup(examination, nowMs)),
    toItem('voters', checkVoters(examination)),
    ...(https === undefined ? [] : [toItem('https', https)]),
  ];
}

export function formatChecklist(items: readonly ChecklistItem[]): string[] {
  const row = (label: string, text: string) => `  ${label.padEnd(7)}  ${text}`;
  return items.flatMap(({ result, text, remedy }) =>
    result === 'pass' ? [row(result, text)] : [row(result.toUpperCase(), text), row('', remedy)],
  );
}

function toItem(check: ChecklistItem['check'], { result, detail }: ProductionCheckResult): ChecklistItem {
  const [title, remedy] = CHECKS[check];
  return {
    check,
    result,
    severity: result === 'pass' ? 'note' : 'wrong',
    text: detail === undefined ? title : `${title}: ${detail}`,
    remedy: { pass: '', fail: remedy, unknown: check === 'https' ? remedy : UNKNOWN_REMEDY }[result],
  };
}

function checkSetting({ members, examined }: ClusterReport, setting: keyof ProductionSettings): ProductionCheckResult {
  if (members.length === 0) return UNKNOWN_RESULT;
  const listMembers = (value: boolean | undefined) =>
    members
      .filter(
        ({ ID }) => examined.find(({ status }) => status?.header?.member_id === ID)?.settings?.[setting] === value,
      )
      .map(({ ID, name }) => name || formatShortHexId(ID))
      .sort()
      .join(', ');
  const [failing, unreported] = [listMembers(false), listMembers(undefined)];
  if (failing !== '') return { result: 'fail', detail: `missing on ${failing}` };
  return unreported === '' ? { result: 'pass' } : { result: 'unknown', detail: `not reported by ${unreported}` };
}

function checkBackup({ examined }: ClusterReport, nowMs: number): ProductionCheckResult {
  const times = examined.flatMap(({ readiness }) => readiness?.backupAtMs ?? []);
  if (times.length === 0) return UNKNOWN_RESULT;
  const savedMs = Math.max(...times);
  if (savedMs === 0) return { result: 'fail', detail: 'none has been reported' };
  const ageMs = nowMs - savedMs;
  if (ageMs < -HOUR_MS) return { result: 'fail', detail: 'dated in the future; check the clocks' };
  const detail = ageMs < HOUR_MS ? 'within the last hour' : `${Math.floor(ageMs / HOUR_MS)} h ago`;
  return { ...passIf(ageMs <= SNAPSHOT_AGE_MS_MAX), detail };
}

function checkVoters({ members }: ClusterReport): ProductionCheckResult {
  const voters = members.filter(({ isLearner }) => !isLearner).length;
  return voters === 0 ? UNKNOWN_RESULT : { ...passIf(voters >= 3 && voters % 2 === 1), detail: `found ${voters}` };
}

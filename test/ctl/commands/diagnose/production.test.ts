import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { ChecklistItem } from '../../../../ctl/commands/diagnose/production.ts';
import { BACKUP_REPORT_KEY, serializeBackupReport } from '../../../../model/backup-report.ts';
import { readServeFlags } from '../../../../server/config/serve-flags.ts';
import { checkProductionSettings } from '../../../../server/member/start/production-settings.ts';
import { startCluster, startRoster } from '../../../support/roster.ts';
import { rosterctl } from '../../run-ctl.ts';

const DAY_MS = 24 * 3_600_000;

const ctl = (endpoint: string, ...args: string[]) => rosterctl(['--endpoints', endpoint, ...args]);

async function readChecklist(endpoint: string, ...flags: string[]): Promise<Record<string, string>> {
  const items: ChecklistItem[] = JSON.parse(
    (await ctl(endpoint, 'doctor', '--production', '-w=json', ...flags)).stdout,
  );
  return Object.fromEntries(items.map(({ check, result }) => [check, result]));
}

it('flags default member settings as errors only with --production, and counts only recent, recorded backups', async () => {
  const member = await startRoster();
  onTestFinished(() => member.stop());
  const { endpoint } = member;
  expect((await ctl(endpoint, 'doctor')).code).toBe(0);
  const { code, stdout } = await ctl(endpoint, 'doctor', '--production');
  const [, checklist = ''] = stdout.split('Production checklist:');
  expect([code, checklist.match(/FAIL/g)?.length]).toEqual([1, 7]);
  expect(checklist).not.toMatch(/.{81}/);

  const outOfRangeReports = [-2, 2].map((days) => serializeBackupReport({ savedMs: Date.now() + days * DAY_MS }));
  for (const report of [...outOfRangeReports, 'damaged']) {
    await ctl(endpoint, 'put', BACKUP_REPORT_KEY, report);
    expect(await readChecklist(endpoint)).toMatchObject({ backup: 'fail' });
  }
  await ctl(endpoint, 'backup', join(dirname(member.dataDir), 'backups'), '--report');
  await ctl(endpoint, 'user', 'add', 'root:pw');
  await ctl(endpoint, 'auth', 'enable');
  await member.kill();
  expect(Object.values(await readChecklist(endpoint, '--command-timeout=200ms'))).not.toContain('pass');
  await member.start();
  expect(await readChecklist(endpoint, '--user=root:pw')).toMatchObject({ backup: 'pass', authentication: 'pass' });
});

it('marks settings as unknown when a member is unreachable, and reports a member with two endpoints once', async () => {
  const cluster = await startCluster(3, ['--auto-compaction-retention', '1h']);
  onTestFinished(() => cluster.stop());
  const { endpoint } = cluster.members[0]!;
  const check = () => readChecklist(endpoint);
  await expect.poll(check, { timeout: 60_000 }).toMatchObject({ compaction: 'pass', voters: 'pass' });
  await cluster.members[1]!.terminate();
  expect(await check()).toMatchObject({ compaction: 'unknown', client_tls: 'fail' });

  await cluster.members[2]!.kill();
  const diagnose = () => ctl(endpoint.replace('127.0.0.1', 'localhost'), 'doctor', '--command-timeout=1s');
  await expect.poll(async () => (await diagnose()).stdout.match(/has no leader/g), { timeout: 60_000 }).toHaveLength(1);
});

it('requires TLS on every externally reachable listener, and a peer CA that is not shared with clients', () => {
  const secure = {
    ...readServeFlags([], {}),
    'listen-client-urls': ['https://10.0.0.1:2379', 'http://127.0.0.1:2379'],
    'listen-peer-urls': ['https://10.0.0.1:2380'],
  };
  const check = (flags: Partial<typeof secure>) => checkProductionSettings({ ...secure, ...flags }, true);
  expect(check({})).toEqual({ client_tls: true, peer_tls: true, peer_trust: true, compaction: false });
  expect(check({ 'listen-client-http-urls': ['http://0.0.0.0:80'] }).client_tls).toBe(false);
  expect(check({ 'listen-peer-urls': ['https://a:1', 'http://a:2'] }).peer_trust).toBe(false);
  expect(checkProductionSettings(secure, false).peer_trust).toBe(false);
});

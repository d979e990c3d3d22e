import { describe, expect, it } from 'vitest';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { Member, StatusResponse } from '../../../../core/wire/messages.ts';
import { checkUpgradeReadiness } from '../../../../ctl/commands/diagnose/before-upgrade.ts';
import type { EndpointReport } from '../../../../ctl/commands/diagnose/findings.ts';
import { parseMemberReadiness } from '../../../../ctl/commands/diagnose/problems.ts';

const HOUR_MS = 60 * 60 * 1000;
const NOW_MS = 1000 * HOUR_MS;

const buildMembers = (size: number): Member[] =>
  Array.from({ length: size }, (_, i) => ({ ...createDefaultMessage(Member), ID: BigInt(i + 1), name: `m${i + 1}` }));

const buildStatus = (id: number, overrides: Partial<StatusResponse> = {}): StatusResponse => ({
  ...createDefaultMessage(StatusResponse),
  header: { cluster_id: 7n, member_id: BigInt(id), revision: 1, raft_term: 2 },
  leader: 1n,
  raftIndex: 5_000,
  raftAppliedIndex: 5_000,
  roster: { release: '0.6.0', commit: 'abc', clusterRelease: '0.6.0' },
  ...overrides,
});

const upgradeStatus = {
  connected: new Set(['1', '2', '3', '4', '5']),
  databaseBytes: 1_000_000,
  diskFreeBytes: 2_000_000,
  snapshotAtMs: NOW_MS - 2 * HOUR_MS,
};

const buildExamined = (id: number, overrides: Partial<EndpointReport> = {}): EndpointReport => ({
  endpoint: `m${id}:1`,
  alarms: [],
  status: buildStatus(id),
  release: 'Roster 0.6.0',
  readiness: upgradeStatus,
  ...overrides,
});

function runUpgradeCheck(size: number, lastMemberOverrides: Partial<EndpointReport> = {}) {
  const all = buildMembers(size).map((_, i) =>
    i === size - 1 ? buildExamined(size, lastMemberOverrides) : buildExamined(i + 1),
  );
  const notes = checkUpgradeReadiness({ members: buildMembers(size), examined: all, given: [] }, NOW_MS);
  return notes.map(({ severity, text }) => `${severity}: ${text}`);
}

const withoutNotes = (lines: readonly string[]) => lines.filter((line) => !line.startsWith('note'));

describe('doctor --before-upgrade', () => {
  it.each([
    [950, 500, 0, '', true],
    [950, 500, 0, 'roster_quota_compaction_enabled 1', true],
    [950, 500, 0, 'roster_quota_compaction_enabled 0', false],
    [950, 500, 3600, '', false],
    [950, 10, 0, '', false],
    [890, 500, 0, '', false],
  ])(
    'predicts dropped history at %i of 1000 bytes, %i of history, retention %i, %j: %s',
    (used, history, retention, extra, drops) => {
      const metrics = `roster_store_history_bytes ${history}\nroster_auto_compaction_retention{mode="periodic"} ${retention}\n${extra}\n`;
      const status = buildStatus(3, { dbSizeInUse: used, dbSizeQuota: 1000 });
      const text =
        'warning: m3:1 is using 95% of its quota and has no history retention, so it will drop its oldest history after the upgrade';
      expect(withoutNotes(runUpgradeCheck(3, { status, readiness: parseMemberReadiness(metrics) }))).toEqual(
        drops ? [text] : [],
      );
    },
  );

  it('reports the version, last snapshot and downgrade path of a healthy cluster', () => {
    expect(runUpgradeCheck(3)).toEqual([
      'note: the last snapshot was saved 2 h ago',
      'note: the cluster is running Roster 0.6.0 with the 0.6.0 feature set',
      'note: after the upgrade, you can downgrade to 0.6.0 one member at a time and keep your data',
    ]);
  });

  it.each<[string, number, Partial<EndpointReport>, string[]]>([
    [
      'a member that is down',
      3,
      { status: undefined as never },
      ['wrong: restarting another member would lose quorum (unavailable: m3)'],
    ],
    [
      'a member that has not caught up',
      3,
      { status: buildStatus(3, { raftAppliedIndex: 3_999 }) },
      ['wrong: restarting another member would lose quorum (unavailable: m3)'],
    ],
    ['one of five members down, which preserves quorum', 5, { status: undefined as never }, []],
    ['a two-member cluster', 2, {}, ['warning: a 2-member cluster cannot accept writes while a member restarts']],
    [
      'a member that is disconnected from a peer',
      3,
      { readiness: { ...upgradeStatus, connected: new Set(['1']) } },
      ['wrong: m3 is not connected to m2'],
    ],
    [
      'a disk without space for a second database',
      3,
      { readiness: { ...upgradeStatus, diskFreeBytes: 500_000 } },
      ['wrong: m3:1 has 500 kB of free disk space, less than its database size (1.0 MB)'],
    ],
  ])('evaluates %s', (_, size, changed, expected) => {
    expect(withoutNotes(runUpgradeCheck(size, changed))).toEqual(expected);
  });

  it.each([
    [undefined, 'cannot determine when the last snapshot was saved'],
    [0, 'no snapshot has been saved since the members started'],
    [NOW_MS - 25 * HOUR_MS, 'the last snapshot was saved 25 h ago'],
  ])('recommends a snapshot when the last snapshot time is %s', (snapshotAtMs, text) => {
    const member = buildExamined(1, { readiness: { ...upgradeStatus, snapshotAtMs } });
    const notes = checkUpgradeReadiness({ members: buildMembers(1), examined: [member], given: [] }, NOW_MS);
    const remedy = 'Run rosterctl snapshot save FILE.';
    expect(notes).toContainEqual({ severity: 'warning', text, remedy });
  });

  it('reports the oldest version as the downgrade target, and defers to etcd for etcd members', () => {
    const etcdStatus = buildStatus(3, { roster: undefined as never });
    const mixed = runUpgradeCheck(3, { release: 'Roster 0.5.0' });
    expect(mixed).toContain(
      'note: after the upgrade, you can downgrade to 0.5.0 one member at a time and keep your data',
    );
    const etcd = buildExamined(1, { release: undefined, status: etcdStatus });
    expect(
      checkUpgradeReadiness({ members: buildMembers(1), examined: [etcd], given: [] }, NOW_MS).at(-1)!.text,
    ).toContain('etcd');
  });

  it('parses member metrics', () => {
    const metrics = [
      'etcd_network_active_peers{Local="1",Remote="2b"} 1',
      'etcd_network_active_peers{Local="1",Remote="3"} 0',
      'roster_db_file_bytes 4096',
      'roster_disk_free_bytes +Inf',
      'roster_snapshot_sent_seconds 12.5',
    ].join('\n');
    expect(parseMemberReadiness(metrics)).toEqual({
      connected: new Set(['2b']),
      databaseBytes: 4096,
      diskFreeBytes: Number.POSITIVE_INFINITY,
      snapshotAtMs: 12_500,
    });
  });
});

import { describe, expect, it } from 'vitest';
import { GrpcStatus, otherError, type RosterError, rosterError } from '../../../../core/errors.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { AlarmType, Member, StatusResponse } from '../../../../core/wire/messages.ts';
import { collectFindings, type EndpointReport } from '../../../../ctl/commands/diagnose/findings.ts';
import { parseProblems } from '../../../../ctl/commands/diagnose/problems.ts';
import { findErrorHint } from '../../../../ctl/context/hints.ts';

/** Tests doctor findings for states that are hard to reproduce on a real cluster. */

const buildStatus = (overrides: Partial<StatusResponse> = {}, id = 1n): StatusResponse => ({
  ...createDefaultMessage(StatusResponse),
  header: { cluster_id: 7n, member_id: id, revision: 1, raft_term: 2 },
  version: '3.7.1',
  leader: 1n,
  dbSize: 1_000,
  dbSizeInUse: 900,
  dbSizeQuota: 1_000_000,
  raftIndex: 100,
  raftAppliedIndex: 100,
  ...overrides,
});
const buildExamined = (overrides: Partial<EndpointReport> = {}): EndpointReport => ({
  endpoint: 'a:1',
  alarms: [],
  status: buildStatus(),
  readMs: 1,
  ...overrides,
});
const buildMember = (overrides: Partial<Member> = {}): Member => ({
  ...createDefaultMessage(Member),
  ID: 1n,
  name: 'm1',
  clientURLs: ['http://a:1'],
  ...overrides,
});
const diagnose = (list: EndpointReport[], members: Member[] = [buildMember()]) =>
  collectFindings({ members, examined: list, given: ['a:1'] });

describe('doctor', () => {
  it('reports no problems for a healthy member', () => {
    expect(diagnose([buildExamined()])).toEqual([]);
    expect(diagnose([buildExamined({ clockSkewMs: 900, readMs: 100 })])).toEqual([]);
  });

  const cases: [string, EndpointReport[], string, RegExp][] = [
    [
      'an unreachable endpoint',
      [{ endpoint: 'a:1', alarms: [], error: otherError(GrpcStatus.UNAVAILABLE, 'a:1: connect ECONNREFUSED') }],
      'wrong',
      /^a:1 is unreachable: connect ECONNREFUSED Nothing is listening at that address/,
    ],
    [
      'a TLS error',
      [{ endpoint: 'a:1', alarms: [], error: otherError(GrpcStatus.UNAVAILABLE, 'a:1: self-signed certificate') }],
      'wrong',
      /self-signed certificate Check --cacert, --cert and --key/,
    ],
    ['no leader', [buildExamined({ status: buildStatus({ leader: 0n }) })], 'wrong', /^a:1 has no leader.*majority/],
    [
      'members that disagree on the leader',
      [buildExamined(), buildExamined({ endpoint: 'b:1', status: buildStatus({ leader: 2n }, 2n) })],
      'warning',
      /^members disagree on the leader: m1 \(1\) and 2 An election/,
    ],
    [
      'members from different clusters',
      [
        buildExamined(),
        buildExamined({
          endpoint: 'b:1',
          status: { ...buildStatus(), header: { cluster_id: 8n, member_id: 2n, revision: 1, raft_term: 1 } },
        }),
      ],
      'wrong',
      /2 different clusters/,
    ],
    [
      'a NOSPACE alarm',
      [buildExamined({ alarms: [{ memberID: 1n, alarm: AlarmType.values.NOSPACE }] })],
      'wrong',
      /^member m1 \(1\) is out of space.*Delete keys.*rosterctl compaction/,
    ],
    [
      'a CORRUPT alarm',
      [buildExamined({ alarms: [{ memberID: 1n, alarm: AlarmType.values.CORRUPT }] })],
      'wrong',
      /has inconsistent data/,
    ],
    ['a slow read', [buildExamined({ readMs: 101 })], 'warning', /^reads from a:1 take 101 ms/],
    [
      'a failed read',
      [buildExamined({ readError: rosterError('Timeout') })],
      'wrong',
      /^a:1 cannot serve reads: etcdserver: request timed out The cluster did not reach consensus/,
    ],
    [
      'a nearly exhausted quota',
      [buildExamined({ status: buildStatus({ dbSizeInUse: 800_001 }) })],
      'warning',
      /^a:1 is using 80% of its 1\.0 MB quota/,
    ],
    [
      'excessive unused space in the database',
      [buildExamined({ status: buildStatus({ dbSize: 400_000_000, dbSizeQuota: 0 }) })],
      'warning',
      /^the database at a:1 is using only 900 B of its allocated 400 MB.*defrag/,
    ],
    [
      'members running different versions',
      [buildExamined(), buildExamined({ endpoint: 'b:1', status: buildStatus({ version: '3.6.0' }, 2n) })],
      'warning',
      /3\.7\.1 \(a:1\), 3\.6\.0 \(b:1\)/,
    ],
    [
      'members running different Roster versions with the same API version',
      [
        buildExamined({ release: 'Roster 0.6.0' }),
        buildExamined({ endpoint: 'b:1', release: 'Roster 0.5.0', status: buildStatus({}, 2n) }),
      ],
      'warning',
      /Roster 0\.6\.0 \(a:1\), Roster 0\.5\.0 \(b:1\)/,
    ],
    [
      'a downgrade',
      [buildExamined({ status: buildStatus({ downgradeInfo: { enabled: true, targetVersion: '3.6' } }) })],
      'warning',
      /^a downgrade to 3\.6 is in progress/,
    ],
    [
      'a lagging learner',
      [
        buildExamined({ status: buildStatus({ raftIndex: 5_000, raftAppliedIndex: 5_000 }) }),
        buildExamined({ endpoint: 'b:1', status: buildStatus({ isLearner: true }, 2n) }),
      ],
      'warning',
      /^b:1 is a learner and is 4900 entries behind/,
    ],
    [
      'a learner that is ready',
      [buildExamined({ status: buildStatus({ isLearner: true }, 0xabn) })],
      'warning',
      /Promote it to a voter: rosterctl member promote ab$/,
    ],
    [
      'clock skew',
      [buildExamined({ clockSkewMs: -61_000 })],
      'warning',
      /^the clock on a:1 is 61 s behind the local clock/,
    ],
    [
      'a backlog of unapplied entries',
      [buildExamined({ status: buildStatus({ raftIndex: 2_101 }) })],
      'warning',
      /^a:1 has a backlog of 2001 unapplied entries/,
    ],
    [
      'an error reported by a member',
      [buildExamined({ status: buildStatus({ errors: ['disk on fire'] }) })],
      'warning',
      /^a:1 reports: disk on fire/,
    ],
  ];
  it.each(cases)('reports %s', (_what, list, severity, pattern) => {
    const found = diagnose(list);
    expect(found.map((finding) => [finding.severity, `${finding.text} ${finding.remedy}`])).toEqual([
      [severity, expect.stringMatching(pattern)],
    ]);
  });

  it('reports members that were never started, and an even number of voters', () => {
    const [unstarted, even] = diagnose([buildExamined()], [buildMember(), buildMember({ ID: 2n, name: '' })]);
    expect(unstarted!.text).toBe('member 2 was added but never started');
    expect(even!.text).toMatch(/^2 voting members/);
  });

  it('does not count learners toward quorum', () => {
    const [unstarted] = diagnose(
      [buildExamined()],
      [buildMember(), buildMember({ ID: 2n, name: '', isLearner: true })],
    );
    expect(unstarted!.remedy).toBe('Start it with --initial-cluster-state existing, or remove it.');
  });

  it('relays problems reported by members and merges duplicates', () => {
    const metrics = [
      'roster_member_problems 2',
      'roster_member_problem{name="disk_full",severity="wrong",text="its \\"disk\\" is full",remedy="Free it."} 1',
      'roster_member_problem{name="settings",severity="warning",text="b\\\\c",remedy=""} 1',
    ].join('\n');
    const problems = parseProblems(metrics);
    expect(diagnose([buildExamined({ problems }), buildExamined({ endpoint: 'b:1', problems })])).toEqual([
      { severity: 'wrong', text: 'a:1, b:1: its "disk" is full', remedy: 'Free it.' },
      { severity: 'warning', text: 'a:1, b:1: b\\c', remedy: '' },
    ]);
  });

  it('produces no findings for members that do not report problems', () => {
    const others = ['', 'etcd_server_has_leader 1\n'].map(parseProblems);
    expect(others).toEqual([undefined, undefined]);
    expect(others.flatMap((problems) => diagnose([buildExamined({ problems })]))).toEqual([]);
  });

  it('reports a client certificate that expires soon', () => {
    const day = 24 * 60 * 60 * 1000;
    const diagnoseOnDay = (days: number) =>
      collectFindings({
        members: [buildMember()],
        examined: [buildExamined()],
        given: ['a:1'],
        certificate: { fromMs: 0, toMs: 90 * day, nowMs: days * day },
      });
    expect(diagnoseOnDay(60)).toEqual([]);
    expect(diagnoseOnDay(80)).toMatchObject([
      { severity: 'warning', text: expect.stringContaining('expires on 1970-04-01') },
    ]);
  });

  it('reports a member of the initial cluster that has never joined', () => {
    const members = [
      buildMember(),
      buildMember({ ID: 2n, name: 'b' }),
      buildMember({ ID: 3n, name: 'c', clientURLs: [] }),
    ];
    expect(diagnose([buildExamined()], members)).toMatchObject([
      { severity: 'wrong', text: 'member c has never joined the cluster' },
    ]);
  });
});

function createUntrustedCertError(reason: string): RosterError {
  return otherError(GrpcStatus.UNAVAILABLE, `a:1: the server certificate is not trusted: ${reason}`);
}

it.each([
  [rosterError('NoSpace'), /compact/],
  [rosterError('NotLeader'), /--endpoints to the leader/],
  [createUntrustedCertError('certificate has expired'), /^renew .* without a restart/],
  [createUntrustedCertError('certificate is not yet valid'), /clocks/],
  [createUntrustedCertError('certificate signature failure'), /different key/],
  [createUntrustedCertError('unable to verify the first certificate'), /--cacert/],
  [createUntrustedCertError('self-signed certificate in certificate chain'), /--cacert/],
  [otherError(GrpcStatus.UNAVAILABLE, 'x: getaddrinfo ENOTFOUND x'), /hostname/],
  [otherError(GrpcStatus.UNIMPLEMENTED, 'unknown method'), /too old to support this command/],
  [otherError(GrpcStatus.DEADLINE_EXCEEDED, 'x: Deadline exceeded'), /--command-timeout/],
  [otherError(GrpcStatus.UNAVAILABLE, 'x: no answer'), /--endpoints/],
])('suggests a remedy for %s', (error, pattern) => expect(findErrorHint(error)).toMatch(pattern));

it('suggests no remedy for a self-explanatory error', () => {
  expect(findErrorHint(rosterError('LeaseNotFound'))).toBeUndefined();
});

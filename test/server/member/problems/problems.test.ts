import { afterAll, describe, expect, it } from 'vitest';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { Member } from '../../../../core/wire/messages.ts';
import {
  type CertificateValidity,
  findValidityProblem,
  listCertificateValidities,
} from '../../../../server/member/problems/certificates.ts';
import { collectProblems, logNewProblems, type ProblemSources } from '../../../../server/member/problems/sources.ts';
import { Tls } from '../../../../server/transport/tls/tls.ts';
import { hasOpenssl, TestCa } from '../../transport/tls/certificate-authority.ts';
import { createRecordingLog } from '../../transport/tls/server.ts';

const DAY_MS = 24 * 60 * 60 * 1000;
const healthySources: ProblemSources = {
  tls: [],
  isDiskFull: () => false,
  members: () => [],
  findConnectedUrl: () => undefined,
  isAuditFailing: () => false,
  settings: () => [],
};
const detectProblems = (sources: Partial<ProblemSources>) => collectProblems({ ...healthySources, ...sources });

describe('a member reports', () => {
  it('nothing when healthy', () => {
    const members = [{ ...createDefaultMessage(Member), ID: 2n, name: 'b', peerURLs: ['http://b:2380'] }];
    expect(detectProblems({ members: () => members, findConnectedUrl: () => 'http://b:2380' })).toEqual([]);
    expect(detectProblems({ members: () => members, findConnectedUrl: () => undefined })).toEqual([]);
  });

  it('a full disk, an unwritable audit log and problematic settings', () => {
    const found = detectProblems({ isDiskFull: () => true, isAuditFailing: () => true, settings: () => ['--x: do y'] });
    expect(found.map(({ name, severity }) => [name, severity])).toEqual([
      ['disk_full', 'wrong'],
      ['audit_log_not_written', 'wrong'],
      ['settings', 'warning'],
    ]);
  });

  it('a peer that is reachable at an unregistered address', () => {
    const members = [{ ...createDefaultMessage(Member), ID: 0xbn, name: 'b', peerURLs: ['http://old:2380'] }];
    expect(detectProblems({ members: () => members, findConnectedUrl: () => 'http://new:2380' })).toMatchObject([
      {
        name: 'member_moved',
        severity: 'wrong',
        text: expect.stringMatching(/^member b is reachable at http:\/\/new:2380 but registered at http:\/\/old:2380/),
        remedy: 'Run rosterctl member update b --peer-urls=http://new:2380.',
      },
    ]);
  });

  const lifetime = (fromDays: number, toDays: number): CertificateValidity => ({
    flag: 'cert-file',
    notBeforeMs: fromDays * DAY_MS,
    notAfterMs: toDays * DAY_MS,
  });
  it.each([
    ['an expired certificate', lifetime(-90, -1), 'certificate_ended', /expired on 1969-12-31 00:00 UTC$/],
    ['a certificate that expires soon', lifetime(-77, 13), 'certificate_ends', /expires on 1970-01-14 00:00 UTC$/],
    [
      'a certificate that is not yet valid',
      lifetime(1, 90),
      'certificate_not_valid_yet',
      /not valid before 1970-01-02/,
    ],
    ['no problem for a certificate that is renewed on time', lifetime(-60, 30), undefined, undefined],
    [
      'no problem for a short-lived certificate halfway through its lifetime',
      lifetime(-0.5, 0.5),
      undefined,
      undefined,
    ],
    [
      'a short-lived certificate that is overdue for renewal',
      lifetime(-0.9, 0.1),
      'certificate_ends',
      /1970-01-01 02:24/,
    ],
  ])('%s', (_, certificate, name, text) => {
    const problem = findValidityProblem(certificate, 0);
    expect(problem?.name).toBe(name);
    if (text !== undefined) expect(problem?.text).toMatch(text);
  });

  it.skipIf(!hasOpenssl)('the validity of each certificate in use, and changed TLS files that are unusable', () => {
    const authority = new TestCa('ours');
    afterAll(() => authority.remove());
    const past = { start: '20200101000000Z', end: '20210101000000Z' };
    const tls = new Tls({}, { own: authority.issue('a', past), dial: authority.issue('b'), ca: [authority.cert] });
    const side = { side: 'peer', tls } as const;
    expect(listCertificateValidities(side).map(({ flag }) => flag)).toEqual([
      'peer-cert-file',
      'peer-client-cert-file',
      'peer-trusted-ca-file',
    ]);
    expect(detectProblems({ tls: [side] }).map(({ name }) => name)).toEqual(['certificate_ended']);
    tls.replace({ own: authority.issue('a') });
    tls.reloadError = 'no key';
    expect(detectProblems({ tls: [side] }).map(({ name }) => name)).toEqual(['tls_files_unusable']);
  });
});

it('logs an expiring certificate at startup and skips problems that are logged elsewhere', () => {
  const { log, lines } = createRecordingLog();
  const controller = new AbortController();
  const expiring = findValidityProblem({ flag: 'cert-file', notBeforeMs: 0, notAfterMs: 90 * DAY_MS }, 80 * DAY_MS)!;
  const full = { ...expiring, name: 'disk_full', text: 'its disk is full' };
  logNewProblems(() => [expiring, full], log, controller.signal);
  controller.abort();
  expect(lines.map(({ msg }) => msg)).toEqual([`${expiring.text}. ${expiring.remedy}`]);
});

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  CREDENTIALS_MAX,
  LOGINS_PER_USER_MAX,
  REVOKED_CERTIFICATES_MAX,
  REVOKED_HOSTS_MAX,
} from '../../../core/auth/credential-rules.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { Credential, CredentialKind } from '../../../core/wire/credentials.ts';
import { scaleRuns } from '../../support/tier.ts';
import { CredentialHarness, MEMBER_IDS, toHash } from './credential-harness.ts';
import { putRequest } from './harness.ts';

const DAY_MS = 86_400_000;
const HOSTS_MAX = 2;

interface ModelRecord {
  kind: 'API' | 'LOGIN' | 'JOIN' | 'HOST';
  name: string;
  user: string;
  expiresMs: number;
  /** The start of the retention period. */
  endMs: number;
  isRevoked?: boolean;
  join?: string;
  /** The members that consider a claimed host idle. */
  idle?: Set<bigint> | undefined;
}

/** The rules as the manual states them, without indexes or storage. Records are keyed by label. */
class Model {
  nowMs = 0;
  readonly records = new Map<string, ModelRecord>();
  readonly users = new Set(['a', 'b']);
  readonly roots = new Set<string>();
  readonly revokedNames = new Set<string>();

  find(matches: (record: ModelRecord) => boolean): [string, ModelRecord][] {
    return [...this.records].filter(([, record]) => !record.isRevoked && matches(record));
  }

  revoke(matches: (record: ModelRecord) => boolean): void {
    for (const [, record] of this.find(matches))
      Object.assign(record, { isRevoked: true, endMs: this.nowMs, idle: undefined });
  }

  verify(label: string, isEnrolling = false): string {
    const record = this.records.get(label);
    if (record === undefined) return 'TokenUnknown';
    if (record.isRevoked) return 'TokenRevoked';
    if (this.nowMs >= record.expiresMs) return 'TokenExpired';
    if ((record.kind === 'JOIN') !== isEnrolling) return 'PermissionDenied';
    return ['JOIN', 'HOST'].includes(record.kind) && this.roots.has(record.user) ? 'PoolHasRootRole' : 'ok';
  }

  checkUnused(label: string): string | undefined {
    return this.records.has(label) ? (this.records.get(label)!.isRevoked ? 'TokenRevoked' : 'Other') : undefined;
  }

  create(label: string, kind: 'API' | 'JOIN', name: string, user: string, days: number, reopen: boolean): string {
    if (!this.users.has(user)) return 'UserNotFound';
    if (kind === 'JOIN' && this.roots.has(user)) return 'PoolHasRootRole';
    const expiresMs = days === 0 ? Number.POSITIVE_INFINITY : this.nowMs + days * DAY_MS;
    const [holderLabel, holder] = this.find((each) => each.kind !== 'HOST' && each.name === name)[0] ?? [];
    if (holderLabel === label && holder!.kind === kind && holder!.user === user) {
      if (reopen) Object.assign(holder!, { expiresMs, endMs: expiresMs });
      return 'ok';
    }
    const error = this.checkUnused(label);
    if (error !== undefined) return error;
    if (holder !== undefined && this.nowMs < holder.expiresMs) return 'TokenAlreadyExist';
    this.revoke((each) => each === holder);
    this.records.set(label, { kind, name, user, expiresMs, endMs: expiresMs });
    return 'ok';
  }

  enroll(join: string, name: string, label: string): string {
    const user = this.records.get(join)?.user;
    const [holderLabel, holder] =
      this.find((each) => each.kind === 'HOST' && each.user === user && each.name === name)[0] ?? [];
    if (holderLabel === label) return 'ok';
    if (this.verify(join, true) !== 'ok') return this.verify(join, true);
    const error = this.revokedNames.has(name) ? 'HostRevoked' : this.checkUnused(label);
    if (error !== undefined) return error;
    const hosts = this.find((each) => each.join === join);
    if (hosts.length >= HOSTS_MAX && holder?.join !== join) return 'HostLimitReached';
    if (holder !== undefined && holder.idle?.size !== MEMBER_IDS.length) {
      holder.idle ??= new Set();
      return 'HostNameInUse';
    }
    this.records.delete(holderLabel!);
    this.records.set(label, {
      kind: 'HOST',
      name,
      user: user!,
      join,
      expiresMs: Number.POSITIVE_INFINITY,
      endMs: this.nowMs,
    });
    return 'ok';
  }
}

const TOKENS = ['t0', 't1', 't2', 't3'];
const HOSTS = ['h0', 'h1', 'h2', 'h3', 'h4'];
const LOGINS = ['l0', 'l1'];
const LABELS = [...TOKENS, ...HOSTS, ...LOGINS];

/** Applies one operation to both, and returns the actual and the expected outcome. */
type Step = (h: CredentialHarness, model: Model) => readonly [string, string];

function defineStep<T>(name: string, input: fc.Arbitrary<T>, weight: number, run: (value: T) => Step) {
  const describeStep = (value: T) => ({ [fc.toStringMethod]: () => `${name} ${fc.stringify(value)}` });
  return { arbitrary: input.map((value) => Object.assign(run(value), describeStep(value))), weight };
}

const pick = fc.constantFrom;
const [user, tokenName, hostName] = [pick('a', 'a', 'b'), pick('x', 'y', 'z'), pick('x', 'n1', 'n2')];
const report = { member: 1n, used: [], idle: [], collect: [] };

const STEPS = [
  defineStep(
    'create',
    fc.tuple(pick(...TOKENS), pick('API', 'JOIN', 'JOIN'), tokenName, user, pick(0, 0, 1, 50), fc.boolean()),
    8,
    ([label, kind, name, owner, days, wantsReopen]) =>
      (h, model) => {
        const reopen = wantsReopen && kind === 'JOIN';
        const fields = { name, user: owner, ttl_seconds: days * 86_400, reopen, hosts_max: HOSTS_MAX };
        const actual = h.createToken(label, { ...fields, kind: CredentialKind.values[kind] });
        return [actual, model.create(label, kind, name, owner, days, reopen)];
      },
  ),
  defineStep('enroll', fc.tuple(pick(...TOKENS), hostName, pick('t0', ...HOSTS)), 20, (args) => (h, model) => [
    h.enroll(...args),
    model.enroll(...args),
  ]),
  defineStep('log in', pick(...LOGINS), 1, (label) => (h, model) => {
    const expiresMs = model.nowMs + 30 * DAY_MS;
    const isNew = model.users.has('a') && !model.records.has(label);
    if (isNew) model.records.set(label, { kind: 'LOGIN', name: label, user: 'a', expiresMs, endMs: expiresMs });
    const expected = !model.users.has('a') ? 'AuthFailed' : model.records.get(label)!.isRevoked ? 'TokenRevoked' : 'ok';
    return [h.exchange(label, 'a'), expected];
  }),
  defineStep('revoke token', tokenName, 1, (name) => (h, model) => {
    const matches = (each: ModelRecord) => each.kind !== 'HOST' && each.name === name;
    model.revoke(matches);
    return [
      h.change({ token_revoke: { name, pool: '' } }),
      [...model.records.values()].some(matches) ? 'ok' : 'TokenNotFound',
    ];
  }),
  defineStep('revoke host credential', fc.tuple(hostName, user), 1, ([name, pool]) => (h, model) => {
    const matches = (each: ModelRecord) => each.kind === 'HOST' && each.name === name && each.user === pool;
    model.revoke(matches);
    return [
      h.change({ token_revoke: { name, pool } }),
      [...model.records.values()].some(matches) ? 'ok' : 'TokenNotFound',
    ];
  }),
  defineStep('revoke host', hostName, 1, (name) => (h, model) => {
    model.revokedNames.add(name);
    model.revoke((each) => each.kind === 'HOST' && each.name === name);
    return [h.change({ host_revoke: { name } }), 'ok'];
  }),
  defineStep('forget host', hostName, 2, (name) => (h, model) => {
    model.revokedNames.delete(name);
    return [h.change({ host_forget: { name } }), 'ok'];
  }),
  defineStep('use', pick(...HOSTS), 2, (label) => (h, model) => {
    const host = model.records.get(label);
    if (host !== undefined && !host.isRevoked) Object.assign(host, { idle: undefined, endMs: model.nowMs });
    return [h.change({ report: { ...report, used: [toHash(label)] } }), 'ok'];
  }),
  defineStep(
    'report idle',
    fc.tuple(pick(...MEMBER_IDS), fc.boolean(), pick(0, 0, 0, -1)),
    6,
    ([member, has_waited, offset]) =>
      (h, model) => {
        for (const [, host] of offset === 0 ? model.find(() => true) : []) {
          for (const id of has_waited ? MEMBER_IDS : [member]) host.idle?.add(id);
        }
        const claimed = [...h.machine.auth.credentials.claimed.values()];
        const idle = claimed.map(({ hash, claim }) => ({ hash, claim_index: claim!.index + offset, has_waited }));
        return [h.change({ report: { ...report, member, idle } }), 'ok'];
      },
  ),
  defineStep('wait and collect', pick(1, 45), 2, (days) => (h, model) => {
    h.timeMs += days * DAY_MS;
    model.nowMs += days * DAY_MS;
    for (const [label, { endMs }] of model.records) if (model.nowMs - endMs >= 90 * DAY_MS) model.records.delete(label);
    return [h.change({ report: { ...report, collect: LABELS.map(toHash) } }), 'ok'];
  }),
  defineStep('change user', fc.tuple(user, pick('recreate', 'password', 'root')), 2, ([name, change]) => (h, model) => {
    if (change === 'recreate') {
      model.revoke((each) => each.user === name);
      model.roots.delete(name);
      return [h.run({ auth_user_delete: { name } }) + h.addUser(name), 'okok'];
    }
    if (change === 'password') {
      model.revoke((each) => each.user === name && each.kind === 'LOGIN');
      return [
        h.run({ auth_user_change_password: { name, password_hash: new Uint8Array(2), no_password: false } }),
        'ok',
      ];
    }
    if (model.roots.delete(name)) return [h.run({ auth_user_revoke_role: { name, role: 'root' } }), 'ok'];
    const isPool = model
      .find((each) => each.user === name && model.nowMs < each.expiresMs)
      .some(([, { kind }]) => kind === 'JOIN' || kind === 'HOST');
    if (!isPool) model.roots.add(name);
    return [h.run({ auth_user_grant_role: { user: name, role: 'root' } }), isPool ? 'PoolHasRootRole' : 'ok'];
  }),
];

/** Returns a member that has the state of `h`, through a restart or a snapshot. */
function reload(h: CredentialHarness, how: 'restart' | 'snapshot'): CredentialHarness {
  h.commit();
  const next = how === 'restart' ? new CredentialHarness({}, h.storage.disk) : new CredentialHarness();
  if (how === 'restart') for (const _ of next.machine.restore());
  else {
    next.installFrom(h);
    next.machine.installed();
  }
  next.timeMs = h.timeMs;
  return next;
}

it('behaves like a naive model, across restarts and snapshots', async () => {
  const step = fc.oneof<fc.WeightedArbitrary<Step | 'restart' | 'snapshot'>[]>(...STEPS, {
    arbitrary: pick('restart', 'snapshot'),
    weight: 3,
  });
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 120, size: 'max' }), (steps) => {
      let h = new CredentialHarness().prepare();
      const model = new Model();
      for (const each of steps) {
        if (typeof each === 'string') h = reload(h, each);
        else {
          const [actual, expected] = each(h, model);
          expect(actual).toBe(expected);
        }
        expect(LABELS.map((label) => h.verify(label)).join()).toBe(LABELS.map((label) => model.verify(label)).join());
      }
    }),
    { numRuns: scaleRuns(200) },
  );
});

it('enrolls a fleet without changing the auth revision or clearing cached permissions', () => {
  const h = new CredentialHarness().prepare();
  const { auth } = h.machine;
  const [revision, permit] = [auth.revision, auth.permit('a')];
  auth.onChange = () => expect.fail('watches would be checked again');
  h.createJoinToken('join');
  for (let i = 0; i < 1000; i++) expect(h.enroll('join', `n${i}`, `h${i}`)).toBe('ok');
  expect(h.enroll('join', 'more', 'more')).toBe('HostLimitReached');
  h.change({ host_revoke: { name: 'n0' } });
  expect(h.enroll('join', 'more', 'more')).toBe('ok');
  expect(auth.revision).toBe(revision);
  expect(auth.permit('a')).toBe(permit);
});

it('rejects a write whose token was revoked or expired while the entry was in flight', () => {
  const h = new CredentialHarness().prepare();
  for (const label of ['revoked', 'expiring']) h.createToken(label, { user: 'root', ttl_seconds: 10 });
  const { revision: auth_revision } = h.machine.auth;
  const put = (label: string) =>
    h.run({
      put: putRequest('k'),
      requester: { user: 'root', auth_revision, internal: false, credential: toHash(label) },
    });
  h.change({ token_revoke: { name: 'revoked', pool: '' } });
  expect([put('revoked'), put('expiring')]).toEqual(['TokenRevoked', 'ok']);
  h.timeMs += 10_000;
  expect(put('expiring')).toBe('TokenExpired');
});

it('only ever extends the revocation of a certificate name, and reports each change', () => {
  const h = new CredentialHarness().prepare();
  const { credentials } = h.machine.auth;
  const seen: unknown[] = [];
  credentials.onCertificatesChange = () => seen.push(credentials.findRevokedCertificate('web')?.issued_before);
  for (const issued_before of [20, 10, 30])
    h.change({ certificate_revoke: { name: 'web', issued_before, revoked_ms: 0 } });
  expect(seen).toEqual([20, 30]);
  expect(reload(h, 'snapshot').machine.auth.credentials.findRevokedCertificate('web')?.issued_before).toBe(30);
});

describe('limits', () => {
  it("delete a user's oldest login", () => {
    const h = new CredentialHarness().prepare();
    for (let i = 0; i <= LOGINS_PER_USER_MAX; i++, h.timeMs++) h.exchange(`${i}`, 'a');
    expect([h.verify('0'), h.verify('1')]).toEqual(['TokenUnknown', 'ok']);
  });

  it('refuse new records, but never the revocation of a token', () => {
    const h = new CredentialHarness().prepare();
    const { credentials } = h.machine.auth;
    const blank = createDefaultMessage(Credential);
    for (let i = 0; i < CREDENTIALS_MAX; i++) credentials.put({ ...blank, hash: toHash(`${i}`), name: `${i}` });
    for (let i = 0; i < REVOKED_HOSTS_MAX; i++) credentials.revokedHosts.put({ name: `${i}`, revoked_ms: 1 });
    const revokeCertificate = (name: string) =>
      h.change({ certificate_revoke: { name, issued_before: 1, revoked_ms: 0 } });
    for (let i = 0; i < REVOKED_CERTIFICATES_MAX; i++) revokeCertificate(`${i}`);
    const outcomes = [h.createToken('more'), h.change({ host_revoke: { name: 'more' } }), revokeCertificate('more')];
    expect(outcomes).toEqual(['Other', 'Other', 'Other']);
    expect(h.change({ token_revoke: { name: '0', pool: '' } })).toBe('ok');
  });
});

describe('a downgrade', () => {
  const listAuthRows = ({ backend }: CredentialHarness) => {
    const keys: string[] = [];
    backend.scan('auth', '', undefined, (key) => keys.push(key) > 0);
    return keys;
  };

  it('in a stored log needs force while a token works, and then deletes every credential row', () => {
    const h = new CredentialHarness().prepare();
    const before = listAuthRows(h);
    h.createToken('t');
    h.change({ host_revoke: { name: 'n' } });
    const auth_revision = h.machine.auth.revision;
    h.run({ auth_login: { user: 'a', token_hash: toHash('derived'), auth_revision, credential: toHash('t') } });
    expect(h.run({ downgrade: { version: '0.3.0' } })).toBe('DowngradeLosesCredentials');
    expect(h.run({ downgrade: { version: '0.3.0', force: true } })).toBe('ok');
    expect(listAuthRows(h)).toEqual(before);
    expect(h.createToken('t')).toBe('TokensUnsupported');
  });

  it('in a stored log is blocked by a revoked certificate, but not by expired tokens', () => {
    const h = new CredentialHarness().prepare();
    h.createToken('t', { ttl_seconds: 1 });
    h.timeMs += 1000;
    expect(h.run({ downgrade: { version: '0.3.0' } })).toBe('ok');
    const revoked = new CredentialHarness().prepare();
    revoked.change({ certificate_revoke: { name: 'web', issued_before: 1, revoked_ms: 0 } });
    expect(revoked.run({ downgrade: { version: '0.3.0' } })).toBe('DowngradeLosesCredentials');
  });
});

it('refuses to load a corrupt record', () => {
  const h = new CredentialHarness().prepare();
  h.backend.put('auth', `credential/hash/${toHash('t')}`, Uint8Array.of(0xff));
  expect(() => reload(h, 'restart')).toThrow('the store is damaged');
});

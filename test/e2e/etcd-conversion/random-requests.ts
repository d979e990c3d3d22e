/** Sends seeded random requests to etcd. Many are rejected, usually only after etcd has logged them. */
import { expect } from 'vitest';
import type { Prng } from '../../../core/util/prng.ts';
import { waitUntilReconfigurable } from '../../support/etcd.ts';
import { freePort } from '../../support/ports.ts';
import { type ApiResponse, callV2, callV3, login } from './http-api.ts';

export const ROOT_PASSWORD = 'secret';
export const USERS = ['ann', 'bob'];
export const PASSWORDS = ['one', 'two', ''];
export const HIDDEN_DIR = '/_hidden';
const ROLES = ['red', 'green'];
/** v3 keys do not start with a slash, so they never conflict with v2 keys. */
const KEYS = ['k0', 'k1', 'k2', 'k3', 'k4', 'k5', 'k\xff'];
const V2_NAMES = ['a', 'b', '%C3%B6'];
const V2_VALUES = ['', 'x', 'y', 'K%C3%B6ln'];
const LATIN1_VALUE = 'K%F6ln';
const UNKNOWN_ID = '999999';

export class RandomRequests {
  readonly counts = { accepted: 0, rejected: 0 };
  compacted = 0;
  usedV2 = false;
  /** The root user's token, or '' while authentication is disabled. */
  rootToken = '';
  readonly #endpoint: string;
  readonly #random: Prng;
  readonly #withV2: boolean;
  readonly #tokens = new Map<string, string>();
  readonly #passwords = new Map<string, string>();
  readonly #leases: string[] = [];
  #revision = 1;
  #sentCount = 0;
  #isAlarmActive = false;

  constructor(endpoint: string, random: Prng, withV2: boolean) {
    this.#endpoint = endpoint;
    this.#random = random;
    this.#withV2 = withV2;
  }

  async run(steps: number): Promise<void> {
    const withAuth = this.#chance(0.6);
    const expiryStep = this.#withV2 && this.#chance(0.4) ? this.#random.int(steps) : -1;
    if (withAuth) await this.#setUpAuth();
    for (let step = 0; step < steps; step++) {
      const kind = this.#random.int(100);
      if (step === expiryStep) await this.#expireV2();
      else if (kind < 40 && this.#withV2) await this.#sendV2Write();
      else if (kind < 75) await this.#sendKeyRequest();
      else if (kind < 83) await this.#sendLeaseRequest();
      else if (kind < 93) await this.#sendAuthRequest();
      else if (kind < 97) await this.#sendMemberRequest();
      else if (kind < 98) await this.#compact();
      else if (kind < 99) await this.#sendDuringAlarm();
      else await this.#switchAuth(this.rootToken === '' ? 'enable' : 'disable');
    }
  }

  #chance(probability: number): boolean {
    return this.#random.float() < probability;
  }

  #pick<T>(values: readonly T[]): T {
    return values[this.#random.int(values.length)]!;
  }

  #recordResponse<T extends ApiResponse>(response: T): T {
    this.counts[response.ok ? 'accepted' : 'rejected']++;
    this.#revision = Math.max(this.#revision, Number(response.body.header?.revision ?? 0));
    return response;
  }

  async #send(path: string, body: object, token = this.rootToken): Promise<ApiResponse> {
    return this.#recordResponse(await callV3(this.#endpoint, path, body, token));
  }

  /**
   * Uses root during an alarm: before 3.6, a request that is denied during an alarm cannot be converted. See
   * replay.test.ts.
   */
  async #pickToken(): Promise<string> {
    const user = this.#pick(['root', 'root', '', ...USERS, ...USERS]);
    if (this.rootToken === '' || this.#isAlarmActive || user === 'root') return this.rootToken;
    const password = this.#passwords.get(user);
    if (password !== undefined && !this.#tokens.has(user))
      this.#tokens.set(user, await login(this.#endpoint, user, password));
    return this.#tokens.get(user) ?? '';
  }

  // ---- v3 keys and leases

  #pickRange(): { key: string; range_end: string } {
    return { key: btoa(this.#pick(KEYS)), range_end: btoa(this.#pick(['', '', '', 'l', '\0', this.#pick(KEYS)])) };
  }

  #pickLease(): string {
    return this.#pick([...this.#leases, UNKNOWN_ID]);
  }

  #buildPut(): object {
    const ignore_value = this.#chance(0.1);
    const ignore_lease = this.#chance(0.1);
    return {
      key: btoa(this.#pick(KEYS)),
      value: ignore_value ? '' : btoa(`\xfe${this.#sentCount++}`),
      lease: !ignore_lease && this.#chance(0.3) ? this.#pickLease() : '0',
      prev_kv: this.#chance(0.2),
      ignore_value,
      ignore_lease,
    };
  }

  #buildTxn(depth: number): object {
    const op = (): object => {
      const kind = this.#random.int(10);
      if (kind < 5) return { request_put: this.#buildPut() };
      // etcd panics if an open-ended delete precedes a put with ignore_value.
      if (kind < 7) return { request_delete_range: { key: btoa(this.#pick(KEYS)), prev_kv: this.#chance(0.2) } };
      if (kind < 8 || depth === 0) {
        return { request_range: { ...this.#pickRange(), revision: this.#pick([0, 0, 1, this.#revision + 5]) } };
      }
      return { request_txn: this.#buildTxn(depth - 1) };
    };
    const ops = () => Array.from({ length: this.#random.int(3) }, op);
    const compare = { ...this.#pickRange(), target: 'VERSION', result: this.#pick(['GREATER', 'LESS']), version: 2 };
    return { compare: this.#chance(0.5) ? [compare] : [], success: ops(), failure: ops() };
  }

  async #sendKeyRequest(): Promise<void> {
    const token = await this.#pickToken();
    const kind = this.#random.int(10);
    if (kind < 5) await this.#send('kv/put', this.#buildPut(), token);
    else if (kind < 9) await this.#send('kv/txn', this.#buildTxn(2), token);
    else await this.#send('kv/deleterange', { ...this.#pickRange(), prev_kv: this.#chance(0.3) }, token);
  }

  /**
   * Never uses a lease ID before it is granted, because after a restart etcd 3.4 accepts such a put even though it
   * originally rejected it.
   */
  async #sendLeaseRequest(): Promise<void> {
    const token = await this.#pickToken();
    if (this.#chance(0.4)) {
      const ID = this.#pickLease();
      if ((await this.#send('lease/revoke', { ID }, token)).ok) this.#leases.splice(this.#leases.indexOf(ID), 1);
      return;
    }
    const ID = this.#leases.length > 0 && this.#chance(0.2) ? this.#pick(this.#leases) : String(++this.#sentCount);
    const TTL = this.#pick([600, 900, 1200, 9_000_000_001]);
    if ((await this.#send('lease/grant', { ID, TTL }, token)).ok) this.#leases.push(ID);
  }

  async #compact(): Promise<void> {
    const revision = Math.max(1, this.#revision + 1 - this.#random.int(12));
    if ((await this.#send('kv/compaction', { revision, physical: true })).ok) this.compacted = revision;
  }

  async #sendDuringAlarm(): Promise<void> {
    const { body } = await callV3(this.#endpoint, 'maintenance/status', {}, this.rootToken);
    const alarm = { memberID: body.header.member_id, alarm: this.#pick(['NOSPACE', 'NOSPACE', 'CORRUPT']) };
    await this.#send('maintenance/alarm', { ...alarm, action: 'ACTIVATE' });
    this.#isAlarmActive = true;
    for (let n = 0; n < 5; n++) await (this.#chance(0.8) ? this.#sendKeyRequest() : this.#sendLeaseRequest());
    this.#isAlarmActive = false;
    await this.#send('maintenance/alarm', { ...alarm, action: 'DEACTIVATE' });
  }

  // ---- auth

  async #setUpAuth(): Promise<void> {
    await this.#send('auth/user/add', { name: 'root', password: ROOT_PASSWORD });
    await this.#send('auth/user/grant', { user: 'root', role: 'root' });
    for (const [i, user] of USERS.entries()) {
      await this.#setPassword('add', user, this.rootToken);
      await this.#send('auth/role/add', { name: ROLES[i] });
      const perm = { permType: this.#pick(['WRITE', 'READWRITE']), key: btoa(KEYS[i]!), range_end: btoa('k5') };
      await this.#send('auth/role/grant', { name: ROLES[i], perm });
      await this.#send('auth/user/grant', { user, role: ROLES[i] });
    }
    await this.#switchAuth('enable');
  }

  async #switchAuth(action: 'enable' | 'disable'): Promise<void> {
    if (!(await this.#send(`auth/${action}`, {})).ok) return;
    this.#tokens.clear();
    this.rootToken = action === 'enable' ? await login(this.#endpoint, 'root', ROOT_PASSWORD) : '';
  }

  async #setPassword(action: 'add' | 'changepw', name: string, token: string): Promise<void> {
    const password = this.#pick(PASSWORDS);
    const options = action === 'add' ? { options: { no_password: this.#chance(0.1) } } : {};
    if (!(await this.#send(`auth/user/${action}`, { name, password, ...options }, token)).ok) return;
    this.#passwords.set(name, password);
    this.#tokens.delete(name);
  }

  async #sendAuthRequest(): Promise<void> {
    const token = this.#chance(0.75) ? this.rootToken : await this.#pickToken();
    const name = this.#pick(USERS);
    const role = this.#pick([...ROLES, ...ROLES, 'root']);
    const range = this.#pickRange();
    const perm = { ...range, permType: this.#pick(['READ', 'WRITE', 'READWRITE']) };
    const grant = () => this.#send('auth/role/grant', { name: role, perm }, token);
    await this.#pick<() => Promise<unknown>>([
      () => this.#setPassword('add', name, token),
      () => this.#setPassword('changepw', name, token),
      () => this.#send('auth/user/delete', { name }, token),
      () => this.#send('auth/user/grant', { user: name, role }, token),
      () => this.#send('auth/user/revoke', { name, role }, token),
      () => this.#send('auth/role/add', { name: role }, token),
      () => this.#send('auth/role/delete', { role: this.#pick(ROLES) }, token),
      () => this.#send('auth/role/revoke', { role, ...range }, token),
      grant,
      grant,
      grant,
    ])();
  }

  // ---- membership

  /** Adds only learners, because a second voter that never starts would cause a loss of quorum. */
  async #sendMemberRequest(): Promise<void> {
    await waitUntilReconfigurable(this.#endpoint);
    const { members, header } = (await callV3(this.#endpoint, 'cluster/member/list', {}, this.rootToken)).body;
    const all = (members as { ID: string; peerURLs: string[] }[]).toSorted(
      (a, b) => Number(b.ID === header.member_id) - Number(a.ID === header.member_id),
    );
    const [self, other = { ID: UNKNOWN_ID }] = all;
    const unused = [`http://127.0.0.1:${await freePort()}`];
    const [path, body] = this.#pick<[string, object]>([
      ['add', { peerURLs: unused, isLearner: true }],
      ['add', { peerURLs: unused, isLearner: true }],
      ['add', { peerURLs: self!.peerURLs }],
      ['update', { ID: self!.ID, peerURLs: self!.peerURLs }],
      ['update', { ID: other.ID, peerURLs: self!.peerURLs }],
      ['promote', { ID: self!.ID }],
      ['remove', { ID: other.ID }],
      ['remove', { ID: other.ID }],
    ]);
    await this.#send(`cluster/member/${path}`, body);
  }

  // ---- v2

  async #sendV2(method: string, path: string, parameters: readonly string[]): Promise<void> {
    const { ok } = this.#recordResponse(await callV2(this.#endpoint, method, `keys${path}?${parameters.join('&')}`));
    this.usedV2 ||= ok;
  }

  async #sendV2Write(): Promise<void> {
    const names = Array.from({ length: this.#pick([0, 1, 1, 1, 1, 2, 2, 2, 2, 3]) }, () => this.#pick(V2_NAMES));
    const path = `${this.#chance(0.1) ? HIDDEN_DIR : ''}/${names.join('/')}`;
    const method = this.#pick(['PUT', 'PUT', 'PUT', 'PUT', 'POST', 'DELETE']);
    const index = Number((await callV2(this.#endpoint, 'GET', `keys${path}`)).body.node?.modifiedIndex ?? 1);
    const refresh = this.#chance(0.1);
    const maybe = (probability: number, parameter: string) => (this.#chance(probability) ? [parameter] : []);
    await this.#sendV2(method, path, [
      ...(refresh ? ['refresh=true'] : maybe(0.8, `value=${this.#pick([...V2_VALUES, LATIN1_VALUE])}`)),
      ...maybe(refresh ? 1 : 0.3, `ttl=${1000 * (1 + this.#random.int(9))}`),
      ...maybe(0.25, 'dir=true'),
      ...maybe(0.3, 'recursive=true'),
      ...maybe(0.3, `prevExist=${this.#chance(0.7)}`),
      ...maybe(0.1, `prevValue=${this.#pick(V2_VALUES)}`),
      ...maybe(0.2, `prevIndex=${index + Number(this.#chance(0.3))}`),
    ]);
  }

  /** A key that expires before its directory advances the index. A key that would expire later does not. */
  async #expireV2(): Promise<void> {
    await this.#sendV2('PUT', '/brief/early', ['ttl=0']);
    await this.#sendV2('PUT', '/brief/late', ['ttl=1000']);
    await this.#sendV2('PUT', '/brief', ['ttl=0', 'dir=true', 'prevExist=true']);
    await this.#sendV2('PUT', '/last', ['ttl=0']);
    await expect.poll(async () => (await callV2(this.#endpoint, 'GET', 'keys/last')).ok).toBe(false);
  }
}

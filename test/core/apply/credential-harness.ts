/** A state machine that is ready for credential entries. Secrets are represented by labels. */
import { verifyCredential } from '../../../core/auth/credential-rules.ts';
import { RosterError } from '../../../core/errors.ts';
import { CREDENTIALS_MIN_VERSION } from '../../../core/membership/feature-versions.ts';
import { INTERNAL_REQUESTER } from '../../../core/node/components.ts';
import { createConfState } from '../../../core/raft/conf-change.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { CredentialKind, TokenCreateRequest } from '../../../core/wire/credentials.ts';
import { Member } from '../../../core/wire/messages.ts';
import type { CredentialChange, InternalRequest } from '../../../core/wire/stored.ts';
import { Harness } from './harness.ts';

export const MEMBER_IDS: readonly bigint[] = [1n, 2n, 3n];

export const toHash = (label: string): string => label.padEnd(32, '.');
export const toOutcome = (result: object): string => (result instanceof RosterError ? result.code : 'ok');

export class CredentialHarness extends Harness {
  timeMs = 1_800_000_000_000;

  /** Adds three members and the users `a` and `b`, and enables auth. */
  prepare(): this {
    const members = MEMBER_IDS.map((ID) => ({ ...createDefaultMessage(Member), ID, peerURLs: [`http://m${ID}:1`] }));
    this.machine.bootstrap(members, createConfState([...MEMBER_IDS]));
    this.run({ cluster_version: { version: '3.7.0', release: CREDENTIALS_MIN_VERSION } });
    for (const name of ['root', 'a', 'b']) this.addUser(name);
    this.run({ auth_user_grant_role: { user: 'root', role: 'root' } });
    this.run({ auth_enable: {} });
    return this;
  }

  /** Applies a request from the cluster itself, and returns 'ok' or the error code. */
  run(request: Partial<InternalRequest>): string {
    return toOutcome(this.apply({ time_ms: this.timeMs, requester: INTERNAL_REQUESTER, ...request }));
  }

  change(credential_change: CredentialChange): string {
    return this.run({ credential_change });
  }

  addUser(name: string): string {
    return this.run({ auth_user_add: { name, password_hash: new Uint8Array(1), no_password: false } });
  }

  createToken(label: string, fields: Partial<TokenCreateRequest> = {}): string {
    const defaults = { ...createDefaultMessage(TokenCreateRequest), hash: toHash(label), name: label, user: 'a' };
    return this.change({ token_create: { ...defaults, ...fields } });
  }

  createJoinToken(label: string, fields: Partial<TokenCreateRequest> = {}): string {
    return this.createToken(label, { kind: CredentialKind.values.JOIN, ...fields });
  }

  exchange(label: string, user: string): string {
    const auth_revision = this.machine.auth.revision;
    return this.change({ token_exchange: { user, hash: toHash(label), ttl_seconds: 0, auth_revision } });
  }

  enroll(join: string, name: string, label: string): string {
    return this.change({ host_enroll: { join_hash: toHash(join), name, hash: toHash(label) } });
  }

  verify(label: string): string {
    return toOutcome(verifyCredential(this.machine.auth, toHash(label), this.timeMs));
  }
}

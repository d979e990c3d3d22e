/** Creates and revokes tokens and enrolls hosts through random members. Few names, so that the operations collide. */

import { RosterError } from '../../../core/errors.ts';
import type { ProposedRequest } from '../../../core/machine/machine.ts';
import { CREDENTIALS_MIN_VERSION } from '../../../core/membership/feature-versions.ts';
import type { Prng } from '../../../core/util/prng.ts';
import { CredentialKind } from '../../../core/wire/credentials.ts';
import type { CredentialChange } from '../../../core/wire/stored.ts';
import type { Host } from './host.ts';
import type { Member } from './member.ts';

const POOL = 'pool';

export class CredentialAdmin {
  readonly #host: Host;
  readonly #prng: Prng;
  #secretCount = 0;
  #isStopped = false;

  constructor(host: Host, prng: Prng) {
    this.#host = host;
    this.#prng = prng;
  }

  start(): void {
    const { time, settings, members, tally } = this.#host;
    if (settings.credentialMs === 0) return;
    time.schedule(this.#prng.float() * 2 * settings.credentialMs, () => {
      if (this.#isStopped) return;
      const via = members[this.#prng.int(members.length)]!;
      via.dispatch(() =>
        via.node?.propose(this.#chooseRequest(via), (result) => {
          tally.count(`credential:${result instanceof RosterError ? result.code : 'ok'}`);
        }),
      );
      this.start();
    });
  }

  end(): void {
    this.#isStopped = true;
  }

  /** Decides by the state of `via`, which may be outdated. */
  #chooseRequest(via: Member): ProposedRequest {
    const machine = via.machine!;
    if (!machine.allMembersSupport(CREDENTIALS_MIN_VERSION)) {
      return { cluster_version: { version: '3.7.0', release: CREDENTIALS_MIN_VERSION } };
    }
    if (machine.auth.user(POOL) === undefined) {
      return { auth_user_add: { name: POOL, password_hash: new Uint8Array(0), no_password: true } };
    }
    return this.#prng.int(100) === 0
      ? { auth_user_delete: { name: POOL } }
      : { credential_change: this.#chooseChange(via) };
  }

  #chooseChange({ id, machine }: Member): CredentialChange {
    const { credentials } = machine!.auth;
    const hash = `${++this.#secretCount}`.padEnd(32, '.');
    const [token, name] = [`t${this.#prng.int(2)}`, `n${this.#prng.int(3)}`];
    const join = credentials.findToken(token);
    const roll = this.#prng.int(20);
    if (join === undefined || roll === 0) {
      // Clocks differ by up to 1,000 seconds, so a new leader may expire a token or revive it.
      const limits = { ttl_seconds: this.#prng.int(2) * 500, hosts_max: 2, reopen: false };
      return { token_create: { hash, kind: CredentialKind.values.JOIN, name: token, user: POOL, ...limits } };
    }
    if (roll === 1) return { token_revoke: { name: token, pool: '' } };
    if (roll === 2) return { host_revoke: { name } };
    if (roll < 6) return { host_forget: { name } };
    if (roll < 15) return { host_enroll: { join_hash: join.hash, name, hash } };
    const holder = credentials.findHost(POOL, name);
    const report = { member: id, used: [], idle: [], collect: [] };
    if (holder?.claim === undefined || roll === 15) return { report: { ...report, used: [holder?.hash ?? hash] } };
    return {
      report: { ...report, idle: [{ hash: holder.hash, claim_index: holder.claim.index, has_waited: roll > 16 }] },
    };
  }
}

/** Invariants of tokens and host credentials, which must hold on every member after every entry and snapshot. */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { CredentialKind } from '../../../core/wire/credentials.ts';
import { check } from './violation.ts';

const CHECKER_NAME = 'credentials';

export class CredentialCheck {
  /** The first entry after which any member had each credential as revoked. */
  readonly #revokedAt = new Map<string, number>();

  check(id: bigint, { auth, appliedIndex }: StateMachine): void {
    const { credentials } = auth;
    const names = new Set<string>();
    for (const { hash, kind, name, user, revoked_ms } of credentials.filter(() => true)) {
      const revokedAt = this.#revokedAt.get(hash) ?? Number.POSITIVE_INFINITY;
      if (revoked_ms !== 0) {
        this.#revokedAt.set(hash, Math.min(revokedAt, appliedIndex));
        continue;
      }
      const describe = (problem: string) => () => `after entry ${appliedIndex}, ${name} works on ${id} ${problem}`;
      check(appliedIndex < revokedAt, CHECKER_NAME, describe(`although entry ${revokedAt} revoked it`));
      check(auth.user(user) !== undefined, CHECKER_NAME, describe('without its user'));
      check(!names.has(name), CHECKER_NAME, describe('with two secrets'));
      const isBlocked = kind === CredentialKind.values.HOST && credentials.isHostRevoked(name);
      check(!isBlocked, CHECKER_NAME, describe('although its name is revoked'));
      names.add(name);
    }
  }
}

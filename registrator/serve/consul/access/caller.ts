/** A caller that has presented a token, and what the store permits it. */

import type { Client } from '../../../../client/etcd/client.ts';
import type { CallOptions, DelegatedCall } from '../../../../client/kv/api.ts';
import { ignoreDenial } from '../../../../client/kv/denial.ts';
import { absent, del, get, present } from '../../../../client/kv/txn.ts';
import { isPermanent, RosterError } from '../../../../core/errors.ts';
import type { RequestOp } from '../../../../core/wire/messages.ts';
import { Refusal } from '../../../request-error.ts';
import { packed, type Span, toTarget } from './transactions.ts';

export interface Access {
  readonly span: Span;
  readonly writes: boolean;
}

export class Caller {
  /** The same for all passwords and JWTs of one user. Unverified until the store has accepted a request. */
  readonly id: string;
  readonly #client: Client;
  /** Why the store last rejected the token; undefined once it has accepted it. */
  #rejection: Refusal | undefined;

  /** `client` has the caller's credentials. */
  constructor(id: string, client: Client) {
    this.id = id;
    this.#client = client;
  }

  /**
   * Options that record a write of the agent under this caller. The caller cannot write by itself: flags, locks and
   * sessions are outside its permissions.
   */
  get attribution(): DelegatedCall {
    return { authorToken: this.#client.token };
  }

  close(): void {
    this.#client.close();
  }

  /**
   * The store checks the permissions of a transaction even if its comparison fails, so this changes nothing. Without
   * accesses, it only verifies the token. Rejects with a {@link Refusal} if the token is invalid.
   */
  async may(accesses: readonly Access[], options?: CallOptions): Promise<boolean> {
    const success = packed(accesses.map(operationOf), 2);
    if (success === undefined) throw new Refusal(413, 'Transaction contains too many operations for the store');
    const compare = accesses.slice(0, 1).flatMap(({ span: { key } }) => [absent(key), present(key)]);
    try {
      const response = await this.#client.txn({ compare, success }, options).catch(ignoreDenial);
      this.#rejection = undefined;
      return response !== undefined;
    } catch (error) {
      if (!(error instanceof RosterError) || error.kind !== 'refused') throw error;
      // "Too many requests" says nothing about the token, but is also the response to repeated wrong passwords.
      if (isPermanent(error)) this.#rejection = new Refusal(403, `ACL not found: ${error.message}`);
      throw this.#rejection ?? error;
    }
  }

  /** @throws Refusal */
  async check(accesses: readonly Access[], options?: CallOptions): Promise<void> {
    if (!(await this.may(accesses, options))) throw new Refusal(403, 'Permission denied');
  }
}

export function keyAccess(key: string, writes: boolean): Access {
  return { span: { key, isPrefix: false }, writes };
}

export function prefixAccess(key: string, writes: boolean): Access {
  return { span: { key, isPrefix: true }, writes };
}

/** A deletion stands for any write: unlike puts, deletions may overlap in one transaction. */
function operationOf({ span, writes }: Access): RequestOp {
  return writes ? del(toTarget(span)) : get(toTarget(span), { count_only: true });
}

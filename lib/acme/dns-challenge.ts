/** What an issuer needs in order to answer DNS-01 challenges (RFC 8555, section 8.4). */

export interface TxtRecord {
  /** In lowercase, without a trailing dot. */
  readonly name: string;
  readonly value: string;
}

export type HookVerb = 'present' | 'cleanup';

/** The hook is killed after this time. */
export const HOOK_TIMEOUT_MS = 120_000;

export interface DnsSolver {
  /** Returns the record that answers the challenge. Rejects with an `AcmeError`. */
  locate(host: string, token: string): Promise<TxtRecord>;
  /** Never rejects. Resolves with the reason if the hook fails. */
  runHook(verb: HookVerb, record: TxtRecord): Promise<string | undefined>;
  /** Never rejects. Resolves with the reason if the record is not visible. */
  lookUp(record: TxtRecord): Promise<string | undefined>;
}

/**
 * Resolves the hosts of health checks. Checks can come from container labels, which must not make the agent send requests
 * to link-local or metadata addresses.
 */
import { lookup } from 'node:dns/promises';
import { closeSync, openSync } from 'node:fs';
import { isIP } from 'node:net';
import { devNull } from 'node:os';
import { isForbidden } from '../lib/host/forbidden-address.ts';
import { findLocalError } from '../lib/host/local-errors.ts';

/** Resolves with the addresses to try for the host of a check, at least one. Rejects if all of them are forbidden. */
export type Resolver = (host: string) => Promise<readonly string[]>;

export const anyAddress: Resolver = async (host) =>
  isIP(host) === 0 ? (await lookup(host, { all: true }).catch(explainLookup)).map(({ address }) => address) : [host];

/** Without file descriptors, glibc can report that a name does not exist. */
function explainLookup(error: unknown): never {
  try {
    closeSync(openSync(devNull, 'r'));
  } catch (cause) {
    if (findLocalError(cause) !== undefined) throw cause;
  }
  throw error;
}

/**
 * Omits the addresses for which `rejects` returns true. The probe connects to the returned addresses, so a different
 * second DNS answer has no effect.
 */
export function guardedResolver(rejects: (address: string) => boolean = isForbidden, resolve = anyAddress): Resolver {
  return async (host) => {
    const allowed = (await resolve(host)).filter((address) => !rejects(address));
    if (allowed.length > 0) return allowed;
    throw new Error(
      `${host} is a link-local or cloud metadata address; use --allow-link-local-checks to allow the check`,
    );
  };
}

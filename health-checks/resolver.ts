/**
 * Resolves health check hosts. Checks can come from container labels, which must not be able to make the agent send
 * requests to link-local or metadata addresses.
 */
import { lookup } from 'node:dns/promises';
import { closeSync, openSync } from 'node:fs';
import { isIP } from 'node:net';
import { devNull } from 'node:os';
import { isForbiddenAddress } from '../lib/net/forbidden-address.ts';
import { findLocalError } from '../lib/net/local-errors.ts';

/** Resolves a check's host to one or more addresses to try. Rejects if they are all forbidden. */
export type Resolver = (host: string) => Promise<readonly string[]>;

export const resolveAnyAddress: Resolver = async (host) =>
  isIP(host) === 0
    ? (await lookup(host, { all: true }).catch(rethrowLookupError)).map(({ address }) => address)
    : [host];

/** When the process is out of file descriptors, glibc can falsely report that a name does not exist. */
function rethrowLookupError(error: unknown): never {
  try {
    closeSync(openSync(devNull, 'r'));
  } catch (cause) {
    if (findLocalError(cause) !== undefined) throw cause;
  }
  throw error;
}

/**
 * Filters out addresses for which `isBlocked` returns true. The probe connects directly to the returned addresses, so
 * DNS rebinding has no effect.
 */
export function createGuardedResolver(
  isBlocked: (address: string) => boolean = isForbiddenAddress,
  resolve = resolveAnyAddress,
): Resolver {
  return async (host) => {
    const allowed = (await resolve(host)).filter((address) => !isBlocked(address));
    if (allowed.length > 0) return allowed;
    throw new Error(
      `${host} is a link-local or cloud metadata address; use --allow-link-local-checks to allow the check`,
    );
  };
}

/** Resolves untrusted names, without tying up the thread pool. */
import { lookup, Resolver } from 'node:dns/promises';
import { withTimeout } from '../async/wait.ts';

const QUERY_TIMEOUT_MS = 1_000;
const RESOLVE_TIMEOUT_MS = 2_500;

export interface HostResolutionOptions {
  /** Replaces the system's name servers. */
  readonly nameServers?: readonly string[];
  /** Replaces the system's resolver, which also reads /etc/hosts. */
  readonly lookUp?: (host: string) => Promise<string[]>;
  readonly resolveTimeoutMs?: number;
}

/** A lookup occupies a thread and cannot be canceled, so only one runs at a time. */
let lastLookup: Promise<unknown> = Promise.resolve();

/** Resolves with undefined if the name servers did not answer in time. */
export async function resolveHost(
  host: string,
  signal: AbortSignal,
  { nameServers, lookUp = lookUpInSystem, resolveTimeoutMs = RESOLVE_TIMEOUT_MS }: HostResolutionOptions,
): Promise<string[] | undefined> {
  const resolver = new Resolver({ timeout: QUERY_TIMEOUT_MS, tries: 3 });
  if (nameServers !== undefined) resolver.setServers(nameServers);
  const results = await Promise.all(
    [resolver.resolve6(host), resolver.resolve4(host)].map((query) =>
      withTimeout(
        query.catch(({ code }: NodeJS.ErrnoException) => (code === 'ETIMEOUT' ? undefined : [])),
        resolveTimeoutMs,
        signal,
      ),
    ),
  );
  resolver.cancel();
  const addresses = results.flatMap((result) => result ?? []);
  if (addresses.length > 0) return addresses;
  if (results.includes(undefined)) return undefined;
  const found = lastLookup.then(() => (signal.aborted ? undefined : lookUp(host))).catch(() => []);
  lastLookup = found;
  return found;
}

async function lookUpInSystem(host: string): Promise<string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address);
}

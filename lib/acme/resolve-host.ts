/** Resolves untrusted names, without tying up the thread pool. */
import { lookup, Resolver } from 'node:dns/promises';
import { isIP } from 'node:net';
import { withTimeout } from '../async/wait.ts';
import { readSmallFile } from '../files/read-file.ts';

const QUERY_TIMEOUT_MS = 1_000;
const RESOLVE_TIMEOUT_MS = 2_500;

export interface HostResolutionOptions {
  /** Replaces /etc/hosts. */
  readonly hostsFile?: string;
  /** Replaces the system's name servers. */
  readonly nameServers?: readonly string[];
  /** Replaces the system's resolver, which also knows names such as `*.localhost`. */
  readonly lookUp?: (host: string) => Promise<string[]>;
  readonly resolveTimeoutMs?: number;
}

/** A lookup occupies a thread and cannot be canceled, so only one runs at a time. */
let lastLookup: Promise<unknown> = Promise.resolve();

/**
 * Resolves with undefined if the name servers did not answer in time. The hosts file comes first, because an entry there
 * is the usual way for a host behind NAT to reach its own public name.
 */
export async function resolveHost(
  host: string,
  signal: AbortSignal,
  options: HostResolutionOptions,
): Promise<string[] | undefined> {
  const {
    hostsFile = '/etc/hosts',
    nameServers,
    lookUp = lookUpInSystem,
    resolveTimeoutMs = RESOLVE_TIMEOUT_MS,
  } = options;
  const listed = await lookUpInFile(host, hostsFile);
  if (listed.length > 0) return listed;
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

/** The system's resolver reads this file too, but would go on to wait for the name servers. */
async function lookUpInFile(host: string, path: string): Promise<string[]> {
  const text = await readSmallFile(path).then(String, () => '');
  return text.split('\n').flatMap((line) => {
    const [address = '', ...names] = line.replace(/#.*/s, '').trim().toLowerCase().split(/\s+/);
    return names.includes(host.toLowerCase()) && isIP(address) !== 0 ? address : [];
  });
}

async function lookUpInSystem(host: string): Promise<string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address);
}

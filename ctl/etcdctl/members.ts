/**
 * Safety checks for membership changes, which may be irreversible if they cost the cluster its quorum. Also builds the
 * settings for starting a new member. Used by both API versions.
 */

import { lookup } from 'node:dns/promises';
import { shell } from '../../core/util/shell-words.ts';
import { sleep } from '../../lib/host/wait.ts';
import { CommandError, type Context, Exit } from '../context/context.ts';

/** An entry in the cluster's member list. The name is empty until the member first starts. */
export interface Listed {
  id: string;
  name: string;
  peerURLs: readonly string[];
  clientURLs: readonly string[];
}

export interface Candidate {
  name: string;
  urls: readonly string[];
}

const RESOLVE_MS = 1_000;

export interface AddFlags {
  learner?: boolean | undefined;
  force?: boolean | undefined;
}

/**
 * Throws a CommandError if the new member could not start with the generated environment variables, or if it and the
 * existing members could not reach each other. Returns false if it can be added but cannot start until other members
 * change their addresses. That is allowed for a learner, which has no vote and so does not affect quorum.
 */
export async function checkNewMember(
  context: Context,
  members: readonly Listed[],
  candidate: Candidate,
  { learner, force }: AddFlags,
): Promise<boolean> {
  checkIdentity(members, candidate);
  await warnOfUnknownHosts(context, [...candidate.urls, ...members.flatMap((one) => one.peerURLs)]);
  const apart = force === true ? undefined : separation(members, candidate);
  if (apart === undefined) return true;
  if (learner !== true || candidate.urls.every(isLocal)) throw apart;
  context.warn(`Warning: ${apart.message}`);
  context.warn(`hint: ${apart.hint}`);
  return false;
}

/** Throws a CommandError if the other members could not reach a member at its new address. */
export function checkMovedMember(others: readonly Listed[], moved: Candidate): void {
  if (!moved.urls.every(isLocal)) return;
  const apart = separation(others, moved);
  if (apart !== undefined) throw apart;
}

function checkIdentity(members: readonly Listed[], { name, urls }: Candidate): void {
  const refused = (text: string, hint: string) => {
    const error = new CommandError(text, Exit.BAD_ARGUMENTS);
    error.hint = hint;
    return error;
  };
  if (/[,=]/.test(name)) {
    throw refused('a member name cannot contain "," or "="', '--initial-cluster uses these characters as separators');
  }
  const twin = members.find((one) => one.name === name);
  if (twin !== undefined) {
    throw refused(`member ${twin.id} is already named ${name}`, 'choose a different name, or remove that member first');
  }
  // The cluster rejects identical URLs itself, so only equivalent spellings are checked here.
  const taken = new Map(members.flatMap((one) => one.peerURLs.map((url) => [plain(url), { one, url }] as const)));
  for (const url of urls) {
    const other = taken.get(plain(url));
    if (other === undefined || other.url === url) continue;
    throw refused(
      `${url} is already used by member ${other.one.name || other.one.id}`,
      'give each member its own port',
    );
  }
}

const plain = (url: string): string => url.replace('//127.0.0.1:', '//localhost:');

/** Returns an error if the candidate and the existing members could not reach each other, or undefined otherwise. */
function separation(members: readonly Listed[], { name, urls }: Candidate): CommandError | undefined {
  // Leave it to the server to report malformed URLs.
  if (!urls.every((url) => /^(?:https?|unixs?):\/\/./i.test(url))) return undefined;
  const near = urls.every(isLocal);
  const apart = members.filter(({ peerURLs }) => peerURLs.every(isLocal) !== near);
  const [first] = apart;
  if (first === undefined) return undefined;
  const other = first.name || first.id;
  if (near) {
    const error = new CommandError(`member ${other} cannot reach ${name} at ${urls.join(',')}`, Exit.BAD_ARGUMENTS);
    error.hint = `use an address that other hosts can reach: --peer-urls=http://ADDRESS:2380\n${ONE_MACHINE}`;
    return error;
  }
  const error = new CommandError(
    `${name} cannot reach member ${other} at ${first.peerURLs.join(',')}`,
    Exit.BAD_ARGUMENTS,
  );
  const steps = apart.flatMap((one) => {
    const url = reachable(one);
    return [
      shell`  rosterctl member update ${one.id} --peer-urls=${url}`,
      `  then restart ${one.name || one.id} with --listen-peer-urls=${url}`,
    ];
  });
  error.hint = [
    'first change each loopback peer URL to an address that other hosts can reach:',
    ...steps,
    ONE_MACHINE,
  ].join('\n');
  return error;
}

const ONE_MACHINE = 'If all members run on the same host, pass --force.';

/** Whether the URL is reachable only from the same host. */
function isLocal(url: string): boolean {
  if (/^unixs?:/.test(url)) return true;
  return /^(?:.*\.)?localhost$|^127\.|^0\.0\.0\.0$|^\[::1?\]$/.test(hostOf(url));
}

const hostOf = (url: string): string => (URL.canParse(url) ? new URL(url).hostname : '');

/** Suggests a reachable peer URL for a member, using the host from its client URLs if possible. */
function reachable({ peerURLs, clientURLs }: Listed): string {
  const host = clientURLs.filter((url) => !isLocal(url)).map(hostOf)[0] ?? 'ADDRESS';
  const [, scheme = 'http', port = '2380'] = /^(https?):.*:(\d+)$/.exec(peerURLs[0] ?? '') ?? [];
  return `${scheme}://${host}:${port}`;
}

/** Warns about hostnames that do not resolve locally, since other members may not resolve them either. */
async function warnOfUnknownHosts(context: Context, urls: readonly string[]): Promise<void> {
  const hosts = new Set(urls.map(hostOf).filter((host) => /[a-z]/i.test(host) && !host.startsWith('[')));
  const unknown = async (host: string) =>
    (await lookup(host).then(
      () => false,
      (error: NodeJS.ErrnoException) => error.code === 'ENOTFOUND',
    )) && context.warn(`cannot resolve ${host} from this host; make sure that every member can resolve it`);
  await Promise.race([Promise.all([...hosts].map(unknown)), sleep(RESOLVE_MS, context.io.signal)]);
}

/**
 * Builds the --initial-cluster value for the new member. Unnamed members are listed by ID. If `allReachable` is false,
 * loopback URLs are replaced with the addresses that {@link checkNewMember} suggests in its hint.
 */
export function initialCluster(members: readonly Listed[], id: string, name: string, reached = true): string {
  const named = (one: Listed) => (one.id === id ? name : one.name || one.id);
  const urlsOf = (one: Listed) => (reached || !one.peerURLs.every(isLocal) ? one.peerURLs : [reachable(one)]);
  return members.flatMap((one) => urlsOf(one).map((url) => `${named(one)}=${url}`)).join(',');
}

/**
 * Derives --listen-peer-urls from the advertised URLs. Hostnames are replaced with 0.0.0.0 because a server cannot bind
 * to a name.
 */
export function listenUrls(urls: readonly string[]): string {
  return urls
    .map((url) => {
      const host = hostOf(url);
      return isLocal(url) || /^[\d.]+$|^\[/.test(host) ? url : url.replace(`//${host}`, '//0.0.0.0');
    })
    .join(',');
}

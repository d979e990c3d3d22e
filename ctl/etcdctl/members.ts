/**
 * Safety checks for membership changes, which may be irreversible if they cost the cluster its quorum. Also builds the
 * settings for starting a new member. Used by both API versions.
 */

import { lookup } from 'node:dns/promises';
import { shell } from '../../core/util/shell-words.ts';
import { sleep } from '../../lib/async/wait.ts';
import { CommandError, type Context, Exit } from '../context/context.ts';

/** An entry in the cluster's member list. The name is empty until the member first starts. */
export interface ListedMember {
  id: string;
  name: string;
  peerURLs: readonly string[];
  clientURLs: readonly string[];
}

export interface CandidateMember {
  name: string;
  urls: readonly string[];
}

const RESOLVE_TIMEOUT_MS = 1_000;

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
  members: readonly ListedMember[],
  candidate: CandidateMember,
  { learner, force }: AddFlags,
): Promise<boolean> {
  checkIdentity(members, candidate);
  await warnIfUnresolvable(context, [...candidate.urls, ...members.flatMap((member) => member.peerURLs)]);
  const problem = force === true ? undefined : findReachabilityError(members, candidate);
  if (problem === undefined) return true;
  if (learner !== true || candidate.urls.every(isLocal)) throw problem;
  context.warn(`Warning: ${problem.message}`);
  context.warn(`hint: ${problem.hint}`);
  return false;
}

/** Throws a CommandError if the other members could not reach a member at its new address. */
export function checkMovedMember(others: readonly ListedMember[], moved: CandidateMember): void {
  if (!moved.urls.every(isLocal)) return;
  const problem = findReachabilityError(others, moved);
  if (problem !== undefined) throw problem;
}

function checkIdentity(members: readonly ListedMember[], { name, urls }: CandidateMember): void {
  const createError = (text: string, hint: string) => {
    const error = new CommandError(text, Exit.BAD_ARGUMENTS);
    error.hint = hint;
    return error;
  };
  if (/[,=]/.test(name)) {
    throw createError(
      'a member name cannot contain "," or "="',
      '--initial-cluster uses these characters as separators',
    );
  }
  const duplicate = members.find((member) => member.name === name);
  if (duplicate !== undefined) {
    throw createError(
      `member ${duplicate.id} is already named ${name}`,
      'choose a different name, or remove that member first',
    );
  }
  // The cluster rejects identical URLs itself, so only equivalent spellings are checked here.
  const taken = new Map(
    members.flatMap((one) => one.peerURLs.map((url) => [normalizeLoopback(url), { one, url }] as const)),
  );
  for (const url of urls) {
    const other = taken.get(normalizeLoopback(url));
    if (other === undefined || other.url === url) continue;
    throw createError(
      `${url} is already used by member ${other.one.name || other.one.id}`,
      'give each member its own port',
    );
  }
}

const normalizeLoopback = (url: string): string => url.replace('//127.0.0.1:', '//localhost:');

/** Returns an error if the candidate and the existing members could not reach each other, or undefined otherwise. */
function findReachabilityError(
  members: readonly ListedMember[],
  { name, urls }: CandidateMember,
): CommandError | undefined {
  // Leave it to the server to report malformed URLs.
  if (!urls.every((url) => /^(?:https?|unixs?):\/\/./i.test(url))) return undefined;
  const isCandidateLocal = urls.every(isLocal);
  const mismatched = members.filter(({ peerURLs }) => peerURLs.every(isLocal) !== isCandidateLocal);
  const [first] = mismatched;
  if (first === undefined) return undefined;
  const other = first.name || first.id;
  if (isCandidateLocal) {
    const error = new CommandError(`member ${other} cannot reach ${name} at ${urls.join(',')}`, Exit.BAD_ARGUMENTS);
    error.hint = `use an address that other hosts can reach: --peer-urls=http://ADDRESS:2380\n${SAME_HOST_HINT}`;
    return error;
  }
  const error = new CommandError(
    `${name} cannot reach member ${other} at ${first.peerURLs.join(',')}`,
    Exit.BAD_ARGUMENTS,
  );
  const steps = mismatched.flatMap((member) => {
    const url = suggestPeerUrl(member);
    return [
      shell`  rosterctl member update ${member.id} --peer-urls=${url}`,
      `  then restart ${member.name || member.id} with --listen-peer-urls=${url}`,
    ];
  });
  error.hint = [
    'first change each loopback peer URL to an address that other hosts can reach:',
    ...steps,
    SAME_HOST_HINT,
  ].join('\n');
  return error;
}

const SAME_HOST_HINT = 'If all members run on the same host, pass --force.';

/** Whether the URL is reachable only from the same host. */
function isLocal(url: string): boolean {
  if (/^unixs?:/.test(url)) return true;
  return /^(?:.*\.)?localhost$|^127\.|^0\.0\.0\.0$|^\[::1?\]$/.test(parseHostname(url));
}

const parseHostname = (url: string): string => (URL.canParse(url) ? new URL(url).hostname : '');

/** Suggests a reachable peer URL for a member, using the host from its client URLs if possible. */
function suggestPeerUrl({ peerURLs, clientURLs }: ListedMember): string {
  const host = clientURLs.filter((url) => !isLocal(url)).map(parseHostname)[0] ?? 'ADDRESS';
  const [, scheme = 'http', port = '2380'] = /^(https?):.*:(\d+)$/.exec(peerURLs[0] ?? '') ?? [];
  return `${scheme}://${host}:${port}`;
}

/** Warns about hostnames that do not resolve locally, since other members may not resolve them either. */
async function warnIfUnresolvable(context: Context, urls: readonly string[]): Promise<void> {
  const hosts = new Set(urls.map(parseHostname).filter((host) => /[a-z]/i.test(host) && !host.startsWith('[')));
  const checkHost = async (host: string) =>
    (await lookup(host).then(
      () => false,
      (error: NodeJS.ErrnoException) => error.code === 'ENOTFOUND',
    )) && context.warn(`cannot resolve ${host} from this host; make sure that every member can resolve it`);
  await Promise.race([Promise.all([...hosts].map(checkHost)), sleep(RESOLVE_TIMEOUT_MS, context.io.signal)]);
}

/**
 * Builds the --initial-cluster value for the new member. Unnamed members are listed by ID. If `allReachable` is false,
 * loopback URLs are replaced with the addresses that {@link checkNewMember} suggests in its hint.
 */
export function formatInitialCluster(
  members: readonly ListedMember[],
  id: string,
  name: string,
  allReachable = true,
): string {
  const resolveName = (member: ListedMember) => (member.id === id ? name : member.name || member.id);
  const resolveUrls = (member: ListedMember) =>
    allReachable || !member.peerURLs.every(isLocal) ? member.peerURLs : [suggestPeerUrl(member)];
  return members.flatMap((member) => resolveUrls(member).map((url) => `${resolveName(member)}=${url}`)).join(',');
}

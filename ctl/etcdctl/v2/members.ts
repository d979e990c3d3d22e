/** The v2 `cluster-health` and `member list|add|remove|update` commands. */
import type { Command } from 'commander';
import { sleep } from '../../../lib/async/wait.ts';
import { CommandError, type Context, PlainError } from '../../context/context.ts';
import { goQuote } from '../../input/go-text.ts';
import { checkMovedMember, checkNewMember, formatInitialCluster } from '../members.ts';
import { extractErrorMessage, parseJsonResponse, type V2Member } from './client.ts';
import { getStore } from './current-store.ts';
import { V2ExitCode, v2Error } from './exit.ts';

const FORCE_OPTION = ['--force', 'proceed even if the members appear unable to reach each other'] as const;
const HEALTH_INTERVAL_MS = 10_000;

export function addMemberCommands(program: Command, context: Context): void {
  program
    .command('cluster-health')
    .description('Checks the health of the cluster')
    .option('-f, --forever', 'check the health every 10 seconds until interrupted')
    .action((flags: { forever?: boolean }) => checkClusterHealth(context, flags.forever === true));
  const member = program.command('member').description('Lists, adds, removes and updates members');
  const subcommand = (name: string, usage: string, description: string) =>
    member.command(`${name} [args...]`).usage(usage).description(description);
  subcommand('list', '', 'Enumerates existing cluster members').action((args: string[]) => list(context, args));
  subcommand('add', '<name> <peerURL>', 'Adds a new member to the cluster')
    .option(...FORCE_OPTION)
    .action((args: string[], flags: { force?: boolean }) => add(context, args, flags.force === true));
  subcommand('remove', '<memberID>', 'Removes an existing member').action((args: string[]) => remove(context, args));
  subcommand('update', '<memberID> <peerURLs>', 'Updates an existing member')
    .option(...FORCE_OPTION)
    .action((args: string[], flags: { force?: boolean }) => update(context, args, flags.force === true));
}

const usageError = (text: string) => new PlainError(text, V2ExitCode.BAD_ARGUMENTS);

async function checkClusterHealth(context: Context, forever: boolean): Promise<void> {
  const members = await getStore(context)
    .members()
    .catch((error: unknown) => {
      if (!(error instanceof CommandError)) throw error;
      context.print('cluster may be unhealthy: failed to list members');
      const failed = v2Error(error.message.trim(), V2ExitCode.SERVER_ERROR);
      failed.hint = error.hint;
      throw failed;
    });
  if (forever) context.stopWhenOutputCloses();
  for (;;) {
    let healthy = 0;
    for (const member of members) if (await isHealthy(context, member)) healthy++;
    const allHealthy = healthy === members.length;
    context.print(`cluster is ${allHealthy ? 'healthy' : healthy === 0 ? 'unavailable' : 'degraded'}`);
    if (!forever) {
      if (!allHealthy) throw new CommandError('', V2ExitCode.UNHEALTHY);
      return;
    }
    context.print('\nnext check after 10 second...\n');
    await sleep(HEALTH_INTERVAL_MS, context.io.signal);
    if (context.io.signal.aborted) return;
  }
}

/** Tries each of the member's client URLs in turn. The first response determines the result. */
async function isHealthy(context: Context, { id, clientURLs }: V2Member): Promise<boolean> {
  if ((clientURLs ?? []).length === 0) {
    context.print(`member ${id} is unreachable: no available published client urls`);
    return false;
  }
  for (const url of clientURLs) {
    const { reply, problem } = await getStore(context).callEndpoint(url, { method: 'GET', path: '/health' });
    if (reply === undefined) {
      context.print(`failed to check the health of member ${id} on ${url}: ${problem}`);
      continue;
    }
    const healthy = /"health"\s*:\s*"?true\b/.test(reply.text);
    context.print(
      `member ${id} is ${healthy ? 'healthy: got healthy' : 'unhealthy: got unhealthy'} result from ${url}`,
    );
    return healthy;
  }
  context.print(`member ${id} is unreachable: [${clientURLs.join(' ')}] are all unreachable`);
  return false;
}

async function fetchMembers(context: Context): Promise<V2Member[]> {
  const reply = await getStore(context).call({ method: 'GET', path: '/v2/members' });
  if (reply.status !== 200) throw usageError(extractErrorMessage(reply));
  return (parseJsonResponse(reply) as { members: V2Member[] }).members;
}

async function list(context: Context, args: readonly string[]): Promise<void> {
  if (args.length > 0) throw usageError('No arguments accepted');
  const members = await fetchMembers(context);
  const reply = await getStore(context).call({ method: 'GET', path: '/v2/members/leader' });
  if (reply.status !== 200) throw usageError(`Failed to get leader:  ${extractErrorMessage(reply)}`);
  const leader = (parseJsonResponse(reply) as V2Member).id;
  for (const { id, name, peerURLs, clientURLs } of members) {
    const peers = peerURLs.join(',');
    if (name === '') context.print(`${id}[unstarted]: peerURLs=${peers}`);
    else {
      context.print(
        `${id}: name=${name} peerURLs=${peers} clientURLs=${clientURLs.join(',')} isLeader=${id === leader}`,
      );
    }
  }
}

async function add(context: Context, args: readonly string[], force: boolean): Promise<void> {
  if (args.length !== 2) throw usageError('Provide a name and a single member peerURL');
  const [name, url] = args as [string, string];
  await checkNewMember(context, await fetchMembers(context), { name, urls: [url] }, { force });
  const reply = await getStore(context).call({ method: 'POST', path: '/v2/members', body: { peerURLs: [url] } });
  if (reply.status !== 201) throw usageError(extractErrorMessage(reply));
  const { id } = parseJsonResponse(reply) as V2Member;
  context.print(`Added member named ${name} with ID ${id} to cluster`);
  const members = await fetchMembers(context);
  context.print('');
  context.print(`ETCD_NAME=${goQuote(name)}`);
  context.print(`ETCD_INITIAL_CLUSTER=${goQuote(formatInitialCluster(members, id, name))}`);
  context.print('ETCD_INITIAL_CLUSTER_STATE="existing"');
  context.warn(`hint: start ${name} with these environment variables and --listen-peer-urls=${url}`);
}

async function remove(context: Context, args: readonly string[]): Promise<void> {
  if (args.length !== 1) throw usageError('Provide a single member ID');
  const memberId = args[0]!;
  const members = await fetchMembers(context);
  const named = members.find(({ name }) => name === memberId);
  if (named !== undefined) {
    context.warn(
      `Found a member named ${memberId}; if this is correct, please use its ID, eg:\n\trosterctl --api 2 member remove ${named.id}`,
    );
  }
  if (!members.some(({ id }) => id === memberId)) {
    throw usageError(`Couldn't find a member in the cluster with an ID of ${memberId}.`);
  }
  const reply = await getStore(context).call({ method: 'DELETE', path: `/v2/members/${memberId}` });
  if (reply.status !== 204 && reply.status !== 200) {
    throw usageError(`Received an error trying to remove member ${memberId}: ${extractErrorMessage(reply)}`);
  }
  context.print(`Removed member ${memberId} from cluster`);
}

async function update(context: Context, args: readonly string[], force: boolean): Promise<void> {
  if (args.length !== 2) {
    throw usageError(
      'Provide an ID and a list of comma separated peerURL (0xabcd http://example.com,http://example1.com)',
    );
  }
  const [id, urls] = args as [string, string];
  const path = `/v2/members/${encodeURIComponent(id)}`;
  const others = (await fetchMembers(context)).filter((member) => member.id !== id);
  if (!force) checkMovedMember(others, { name: id, urls: urls.split(',') });
  const reply = await getStore(context).call({ method: 'PUT', path, body: { peerURLs: urls.split(',') } });
  if (reply.status !== 204 && reply.status !== 200) throw usageError(extractErrorMessage(reply));
  context.print(`Updated member with ID ${id} in cluster`);
}

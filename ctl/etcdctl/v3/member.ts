/** The `member add|remove|update|promote|list` commands. */
import type { Command } from 'commander';
import { rpcs } from '../../../core/rpc/table.ts';
import {
  type Member,
  MemberAddResponse,
  MemberListResponse,
  MemberPromoteResponse,
  MemberRemoveResponse,
  MemberUpdateResponse,
} from '../../../core/wire/messages.ts';
import type { MessageType } from '../../../core/wire/schema.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { goQuote } from '../../input/go-text.ts';
import { expectArguments } from '../../input/numbers.ts';
import { formatFieldLine, formatHeaderFields, formatQuotedField } from '../../output/fields.ts';
import { toGoJson } from '../../output/go-json.ts';
import { printListing, printResponse } from '../../output/print.ts';
import { formatShortHexId } from '../../output/text.ts';
import {
  type AddFlags,
  checkMovedMember,
  checkNewMember,
  formatInitialCluster,
  type ListedMember,
} from '../members.ts';
import { resolveMemberId } from './member-id.ts';
import { isSerializable } from './requests.ts';

interface UpdateFlags {
  peerUrls: string;
  force?: boolean;
}

export function addMemberCommands(program: Command, context: Context): void {
  const member = program.command('member').description('Lists, adds, removes, updates and promotes members');
  const peerUrls = ['--peer-urls <urls>', 'comma-separated peer URLs for the member', ''] as const;
  const force = ['--force', 'proceed even if the members appear unable to reach each other'] as const;
  member
    .command('add [args...]')
    .usage('<memberName> [options]')
    .description('Adds a member to the cluster')
    .option(...peerUrls)
    .option('--learner', 'add the member as a non-voting learner')
    .option(...force)
    .addHelpText('after', '\nExample:\n  $ rosterctl member add d --learner --peer-urls http://10.0.0.4:2380')
    .action((args: string[], flags: UpdateFlags & AddFlags) => add(context, args, flags));
  member
    .command('remove [args...]')
    .usage('<name|ID>')
    .description('Removes a member from the cluster')
    .action((args: string[]) => remove(context, args));
  member
    .command('update [args...]')
    .usage('<name|ID> [options]')
    .description('Updates a member in the cluster')
    .option(...peerUrls)
    .option(...force)
    .action((args: string[], flags: UpdateFlags) => update(context, args, flags));
  member
    .command('promote [args...]')
    .usage('<name|ID>')
    .description('Promotes a learner to a voting member')
    .action((args: string[]) => promote(context, args));
  member
    .command('list')
    .description('Lists all members in the cluster')
    .option('--consistency <l|s>', 'read consistency: l (linearizable) or s (serializable, which may be stale)', 'l')
    .action((flags: { consistency: string }) => list(context, flags.consistency));
}

/** Formats an ID like Go's %16x, padded with spaces. */
const formatPaddedId = (id: bigint): string => formatShortHexId(id).padStart(16);

function parsePeerUrls(text: string): string[] {
  if (text === '') throw new CommandError('member peer urls not provided', Exit.BAD_ARGUMENTS);
  return text.split(',');
}

const toMemberSummaries = (members: readonly Member[]): ListedMember[] =>
  members.map(({ ID, name, peerURLs, clientURLs }) => ({ id: formatShortHexId(ID), name, peerURLs, clientURLs }));

async function add(context: Context, args: readonly string[], flags: UpdateFlags & AddFlags): Promise<void> {
  if (args.length < 1) throw new CommandError('member name not provided', Exit.BAD_ARGUMENTS);
  if (args.length > 1) {
    const urls = args.filter((word) => /^(?:http|https|unix|unixs):\/\//.test(word));
    const suggestion = urls.length === 0 ? '' : `, did you mean --peer-urls=${urls.join(',')}`;
    throw new CommandError(`too many arguments${suggestion}`, Exit.BAD_ARGUMENTS);
  }
  const name = args[0]!;
  const urls = parsePeerUrls(flags.peerUrls);
  const existingMembers = toMemberSummaries((await context.client.memberList(context.call)).members);
  const reached = await checkNewMember(context, existingMembers, { name, urls }, flags);
  const request = { peerURLs: urls, isLearner: flags.learner === true };
  const message = await context.client.call(rpcs.memberAdd, request, context.call);
  const member = message.member!;
  const kind = member.isLearner ? 'added as learner to' : 'added to';
  printMemberResponse(context, MemberAddResponse, message, () => {
    context.print(
      `Member ${formatPaddedId(member.ID)} ${kind} cluster ${formatPaddedId(message.header?.cluster_id ?? 0n)}`,
    );
  });
  if (context.globals.format !== 'simple') return;
  const cluster = formatInitialCluster(toMemberSummaries(message.members), formatShortHexId(member.ID), name, reached);
  context.print('');
  context.print(`ETCD_NAME=${goQuote(name)}`);
  context.print(`ETCD_INITIAL_CLUSTER=${goQuote(cluster)}`);
  context.print(`ETCD_INITIAL_ADVERTISE_PEER_URLS=${goQuote(flags.peerUrls)}`);
  context.print('ETCD_INITIAL_CLUSTER_STATE="existing"');
  context.warn(`hint: start ${name} with these environment variables and --listen-peer-urls=${urls.join(',')}`);
  const voters = message.members.filter(({ isLearner }) => !isLearner);
  if (voters.filter((voter) => voter.name !== '').length <= voters.length / 2) {
    context.warn(`hint: the cluster cannot accept writes until ${name} joins`);
  }
}

function printMemberResponse<T extends MemberAddResponse | MemberListResponse>(
  context: Context,
  type: MessageType<T>,
  message: T,
  simple: () => void,
): void {
  printResponse(context, { type, message, simple });
}

async function remove(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 1, 'member ID is not provided');
  const ID = await resolveMemberId(context, args[0]!);
  const message = await context.client.call(rpcs.memberRemove, { ID }, context.call);
  printMemberResponse(context, MemberRemoveResponse, message, () =>
    context.print(
      `Member ${formatPaddedId(ID)} removed from cluster ${formatPaddedId(message.header?.cluster_id ?? 0n)}`,
    ),
  );
}

async function update(context: Context, args: readonly string[], { peerUrls, force }: UpdateFlags): Promise<void> {
  expectArguments(args, 1, 'member ID is not provided');
  const ID = await resolveMemberId(context, args[0]!);
  const urls = parsePeerUrls(peerUrls);
  const { members } = await context.client.memberList(context.call);
  const name = members.find((member) => member.ID === ID)?.name || formatShortHexId(ID);
  if (force !== true) {
    checkMovedMember(toMemberSummaries(members.filter((member) => member.ID !== ID)), { name, urls });
  }
  const message = await context.client.call(rpcs.memberUpdate, { ID, peerURLs: urls }, context.call);
  printMemberResponse(context, MemberUpdateResponse, message, () =>
    context.print(
      `Member ${formatPaddedId(ID)} updated in cluster ${formatPaddedId(message.header?.cluster_id ?? 0n)}`,
    ),
  );
  if (context.globals.format !== 'simple') return;
  context.warn(`hint: ${name} must listen on the new address; restart it with --listen-peer-urls=${urls.join(',')}`);
}

async function promote(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 1, 'member ID is not provided');
  const ID = await resolveMemberId(context, args[0]!);
  const message = await context.client.call(rpcs.memberPromote, { ID }, context.call);
  printMemberResponse(context, MemberPromoteResponse, message, () =>
    context.print(
      `Member ${formatPaddedId(ID)} promoted in cluster ${formatPaddedId(message.header?.cluster_id ?? 0n)}`,
    ),
  );
}

async function list(context: Context, consistency: string): Promise<void> {
  const message = await context.client.memberList({ serializable: isSerializable(consistency), ...context.call });
  if (context.globals.format === 'protobuf') {
    printMemberResponse(context, MemberListResponse, message, () => {});
    return;
  }
  printListing(context, {
    head: ['ID', 'Status', 'Name', 'Peer Addrs', 'Client Addrs', 'Is Learner'],
    rows: message.members.map(formatMemberRow),
    fields: () => [...formatHeaderFields(message.header), ...message.members.flatMap(formatMemberFields)],
    json: () => toGoJson(MemberListResponse, message, { hexIds: context.globals.hex }),
  });
}

function formatMemberRow({ ID, name, peerURLs, clientURLs, isLearner }: Member): string[] {
  const state = name === '' ? 'unstarted' : 'started';
  return [formatShortHexId(ID), state, name, peerURLs.join(','), clientURLs.join(','), String(isLearner)];
}

function formatMemberFields({ ID, name, peerURLs, clientURLs, isLearner }: Member): string[] {
  return [
    formatFieldLine('ID', ID),
    formatQuotedField('Name', name),
    ...peerURLs.map((url) => formatQuotedField('PeerURL', url)),
    ...clientURLs.map((url) => formatQuotedField('ClientURL', url)),
    formatFieldLine('IsLearner', isLearner),
    '',
  ];
}

/** The `lease grant|revoke|timetolive|list|keep-alive` commands. */
import type { Command } from 'commander';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { fromByteString, toBase64 } from '../../../core/util/bytes.ts';
import {
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseRevokeResponse,
  LeaseTimeToLiveResponse,
} from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { parseInteger } from '../../input/go-text.ts';
import { clampToSafeInteger, expectArguments, parseLeaseId } from '../../input/numbers.ts';
import { formatFieldLine, formatHeaderFields, formatKeyField } from '../../output/fields.ts';
import { encodeHeaderFields, toGoJsonString } from '../../output/go-json.ts';
import { printResponse } from '../../output/print.ts';
import { formatHexId } from '../../output/text.ts';

export function addLeaseCommands(program: Command, context: Context): void {
  const lease = program.command('lease').description('Grants, renews, revokes and lists leases');
  lease
    .command('grant [args...]')
    .usage('<ttl>')
    .description('Creates a lease with a TTL in seconds')
    .addHelpText('after', '\nExample:\n  $ rosterctl lease grant 60')
    .action((args: string[]) => grant(context, args));
  lease
    .command('revoke [args...]')
    .usage('<leaseID>')
    .description('Revokes a lease and deletes its keys')
    .action((args: string[]) => revoke(context, args));
  lease
    .command('timetolive [args...]')
    .usage('<leaseID> [options]')
    .description('Shows the TTL and keys of a lease')
    .option('--keys', 'get keys attached to this lease')
    .action((args: string[], flags: { keys?: boolean }) => showTimeToLive(context, args, flags.keys === true));
  lease
    .command('list')
    .description('Lists all leases')
    .action(() => list(context));
  lease
    .command('keep-alive [args...]')
    .usage('[options] <leaseID>')
    .description('Renews leases until interrupted')
    .option('--once', 'renew the lease once and exit')
    .action((args: string[], flags: { once?: boolean }) => keepAlive(context, args, flags.once === true));
}

function parseLeaseArgument(args: readonly string[], command: string, expected = 'lease ID as argument'): bigint {
  expectArguments(args, 1, `lease ${command} command needs ${expected}`);
  return parseLeaseId(args[0]!, 'lease ID arg');
}

async function grant(context: Context, args: readonly string[]): Promise<void> {
  expectArguments(args, 1, 'lease grant command needs TTL argument');
  const ttl = parseInteger(args[0]!);
  if (typeof ttl !== 'bigint') throw new CommandError(`bad TTL (${ttl.complaint})`, Exit.BAD_ARGUMENTS);
  const message = await withLeaseErrorContext(
    'grant',
    context.client.leaseGrant(clampToSafeInteger(ttl), context.call),
  );
  const { header, ID, TTL, error } = message;
  printResponse(context, {
    type: LeaseGrantResponse,
    message,
    simple: () => context.print(`lease ${formatHexId(ID)} granted with TTL(${TTL}s)`),
    fields: () => [...formatHeaderFields(header), formatFieldLine('ID', ID), formatFieldLine('TTL', TTL)],
    json: () =>
      formatJsonObject([
        ...encodeHeaderFields(header),
        `"ID":${ID}`,
        `"TTL":${TTL}`,
        `"Error":${toGoJsonString(error)}`,
      ]),
  });
}

/** clientv3's lease response structs embed the header fields at the top level. */
const formatJsonObject = (members: readonly string[]): string => `{${members.join(',')}}`;

async function withLeaseErrorContext<T>(action: 'grant' | 'revoke', response: Promise<T>): Promise<T> {
  try {
    return await response;
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    const failure = new CommandError(`failed to ${action} lease (${error.message})`);
    failure.cause = error;
    throw failure;
  }
}

async function revoke(context: Context, args: readonly string[]): Promise<void> {
  const id = parseLeaseArgument(args, 'revoke', '1 argument');
  const message = await withLeaseErrorContext(
    'revoke',
    context.client.call(rpcs.leaseRevoke, { ID: id }, context.call),
  );
  const simple = () => context.print(`lease ${formatHexId(id)} revoked`);
  printResponse(context, {
    type: LeaseRevokeResponse,
    message,
    simple,
    fields: () => formatHeaderFields(message.header),
  });
}

async function showTimeToLive(context: Context, args: readonly string[], withKeys: boolean): Promise<void> {
  const id = parseLeaseArgument(args, 'timetolive');
  const message = await context.client.leaseTimeToLive(id, { keys: withKeys, ...context.call });
  const { header, ID, TTL, grantedTTL, keys } = message;
  const base64 = keys.map((key) => `"${toBase64(fromByteString(key))}"`);
  printResponse(context, {
    type: LeaseTimeToLiveResponse,
    message,
    simple: () => context.print(formatTimeToLive(message, withKeys)),
    fields: () => [
      ...formatHeaderFields(header),
      formatFieldLine('ID', ID),
      formatFieldLine('TTL', TTL),
      formatFieldLine('GrantedTTL', grantedTTL),
      ...keys.map((key) => formatKeyField('Key', key)),
    ],
    json: () =>
      formatJsonObject([
        ...encodeHeaderFields(header),
        `"id":${ID}`,
        `"ttl":${TTL}`,
        `"granted-ttl":${grantedTTL}`,
        `"keys":${keys.length === 0 ? 'null' : `[${base64.join(',')}]`}`,
      ]),
  });
}

function formatTimeToLive({ ID, TTL, grantedTTL, keys }: LeaseTimeToLiveResponse, withKeys: boolean): string {
  if (grantedTTL === 0 && TTL === -1) return `lease ${formatHexId(ID)} already expired`;
  const attached = withKeys ? `, attached keys([${keys.map(byteStringToText).join(' ')}])` : '';
  return `lease ${formatHexId(ID)} granted with TTL(${grantedTTL}s), remaining(${TTL}s)${attached}`;
}

async function list(context: Context): Promise<void> {
  const message = await context.client.leases(context.call);
  const { header, leases } = message;
  printResponse(context, {
    type: LeaseLeasesResponse,
    message,
    simple: () => {
      context.print(`found ${leases.length} leases`);
      for (const { ID } of leases) context.print(formatHexId(ID));
    },
    fields: () => [...formatHeaderFields(header), ...leases.map(({ ID }) => formatFieldLine('ID', ID))],
    json: () =>
      formatJsonObject([
        ...encodeHeaderFields(header),
        `"leases":[${leases.map(({ ID }) => `{"id":${ID}}`).join(',')}]`,
      ]),
  });
}

async function keepAlive(context: Context, args: readonly string[], once: boolean): Promise<void> {
  const id = parseLeaseArgument(args, 'keep-alive');
  context.stopWhenOutputCloses();
  const { signal } = context.io;
  while (!signal.aborted) {
    const message = await context.client.leaseKeepAliveOnce(id, { signal });
    const { header, ID, TTL } = message;
    if (TTL <= 0) {
      if (once) throw new CommandError('etcdserver: requested lease not found', Exit.BAD_CONNECTION);
      context.print(`lease ${formatHexId(id)} expired or revoked.`);
      return;
    }
    printResponse(context, {
      type: LeaseKeepAliveResponse,
      message,
      simple: () => context.print(`lease ${formatHexId(id)} keepalived with TTL(${TTL})`),
      fields: () => [...formatHeaderFields(header), formatFieldLine('ID', ID), formatFieldLine('TTL', TTL)],
      json: () => formatJsonObject([...encodeHeaderFields(header), `"ID":${ID}`, `"TTL":${TTL}`]),
    });
    if (once) return;
    await sleep((TTL * 1_000) / 3, signal);
  }
}

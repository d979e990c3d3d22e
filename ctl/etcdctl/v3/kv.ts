/**
 * The `put`, `get` and `del` commands, with the Roster extensions --ttl and --children. The etcdctl flags are defined
 * in requests.ts.
 */
import { buffer } from 'node:stream/consumers';
import type { Command } from 'commander';
import { fetchAuthors } from '../../../client/history/authors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { RangeResponse } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { trimEncryptedLine } from '../../../model/config/encrypted-value.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { goQuote } from '../../input/go-text.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { AT_FLAG_DESCRIPTION, resolveRevision } from '../../queries/at.ts';
import { printChildren } from '../../queries/children.ts';
import { printDelete, printPut, printRange } from './kv-output.ts';
import {
  addDelFlags,
  addGetFlags,
  addPutFlags,
  buildDeleteRequest,
  buildPutRequest,
  buildRangeRequest,
  type DelFlags,
  type GetFlags,
  PUT_USAGE_MESSAGE,
  type PutFlags,
} from './requests.ts';

interface PutCommandFlags extends PutFlags {
  ttl: number;
}

interface GetCommandFlags extends GetFlags {
  stream?: boolean;
  children?: boolean;
  at?: string;
  separator: string;
}

export function addKvCommands(program: Command, context: Context): void {
  addPutFlags(program.command('put [args...]').description('Writes a key'))
    .option(
      '--ttl <seconds>',
      'expire the key after this many seconds, using a new lease',
      createIntegerParser('ttl'),
      0,
    )
    .addHelpText(
      'after',
      '\nExamples:\n  $ rosterctl put /app/port 8080\n  $ rosterctl put /app/port 8080 -m "Match the proxy port"\n  $ rosterctl put /app/conf < app.conf\n  $ rosterctl put /app/seen now --ttl 60\n  $ rosterctl put -- /app/offset -1',
    )
    .action((args: string[], flags: PutCommandFlags) => put(context, args, flags));
  addGetFlags(program.command('get [args...]').description('Reads a key or a range of keys'))
    .option('--at <time>', AT_FLAG_DESCRIPTION)
    .option('--stream', 'stream the result in chunks (requires Roster or etcd 3.7)')
    .option('--children', 'list only the direct children of <key> (sends one request per child)')
    .option('--separator <text>', 'separator between key segments', '/')
    .addHelpText(
      'after',
      '\nExamples:\n  $ rosterctl get /app/port\n  $ rosterctl get /app/ --prefix --keys-only\n  $ rosterctl get /app/a /app/f    # range; the end key is excluded\n  $ rosterctl get /app/port --rev 1234 -w json\n  $ rosterctl get /app/port --at "yesterday 18:00"\n  $ rosterctl get /app/port -w fields      # includes author, time and reason\n  $ rosterctl get /services --children',
    )
    .action((args: string[], flags: GetCommandFlags) => get(context, args, flags));
  addDelFlags(program.command('del [args...]').description('Deletes a key or a range of keys [key, range_end)'))
    .addHelpText('after', '\nExamples:\n  $ rosterctl del /app/port --prev-kv\n  $ rosterctl del /app/ --prefix')
    .action((args: string[], flags: DelFlags) => del(context, args, flags));
}

async function put(context: Context, args: readonly string[], flags: PutCommandFlags): Promise<void> {
  const request = buildPutRequest(args, flags);
  if (flags.ttl > 0 && flags.lease !== '0') {
    throw new CommandError('`--ttl` and `--lease` cannot be set at the same time, choose one', Exit.BAD_ARGUMENTS);
  }
  if (args.length === 1 && !flags.ignoreValue) {
    request.value = trimEncryptedLine(await buffer(context.io.stdin));
    // As in etcdctl, empty standard input means that no value was given. `put KEY ''` writes an empty value.
    if (request.value.length === 0) throw new CommandError(PUT_USAGE_MESSAGE, Exit.BAD_ARGUMENTS);
  }
  if (flags.ttl > 0) request.lease = (await context.client.leaseGrant(flags.ttl, context.call)).ID;
  try {
    printPut(context, await context.client.putRequest(request, context.call));
  } catch (error) {
    // The put failed, so the lease is not needed.
    if (flags.ttl > 0) await context.client.leaseRevoke(request.lease, context.call).catch(() => {});
    throw error;
  }
}

async function get(context: Context, args: readonly string[], flags: GetCommandFlags): Promise<void> {
  const request = buildRangeRequest(args, flags);
  request.revision = await resolveRevision(context, flags.at, flags.rev);
  const { format } = context.globals;
  if (flags.children) {
    await printChildren(context, { prefix: args[0]!, separator: flags.separator, revision: request.revision });
    return;
  }
  if (flags.printValueOnly && format !== 'simple') {
    throw new CommandError('print-value-only is only for `--write-out=simple`', Exit.BAD_ARGUMENTS);
  }
  if (flags.countOnly && format !== 'fields') {
    throw new CommandError('--count-only is only for `--write-out=fields`', Exit.BAD_ARGUMENTS);
  }
  if (!flags.stream) {
    await printWithAuthors(context, await context.client.range(request, context.call), flags.printValueOnly);
    return;
  }
  const merged: RangeResponse = createDefaultMessage(RangeResponse);
  for await (const { range_response: chunk } of context.client.answers(rpcs.rangeStream, request, context.call)) {
    if (chunk === undefined) continue;
    if (format === 'simple') printRange(context, chunk, { valueOnly: flags.printValueOnly });
    else Object.assign(merged, chunk, { kvs: merged.kvs.concat(chunk.kvs) });
  }
  if (format !== 'simple') await printWithAuthors(context, merged);
}

async function printWithAuthors(context: Context, message: RangeResponse, valueOnly?: boolean): Promise<void> {
  const { client, call, globals } = context;
  const authors = globals.format === 'fields' ? await fetchAuthors(client, message.kvs, call) : [];
  printRange(context, message, { valueOnly, authors });
}

async function del(context: Context, args: readonly string[], flags: DelFlags): Promise<void> {
  const request = buildDeleteRequest(args, flags);
  if (args.length === 2 && !flags.range) {
    context.warn(
      `Warning: Keys between ${goQuote(args[0]!)} and ${goQuote(args[1]!)} will be deleted. Please interrupt the command within next 2 seconds to cancel. You can provide \`--range\` flag to avoid the warning.`,
    );
    await sleep(2_000, context.io.signal);
    if (context.io.signal.aborted) return;
  }
  printDelete(context, await context.client.deleteRange(request, context.call));
}

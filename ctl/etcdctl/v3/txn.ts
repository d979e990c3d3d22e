/**
 * The `txn` command. Reads the comparisons and two request lists from standard input, each terminated by a blank line,
 * and submits the transaction.
 */
import { Command } from 'commander';
import { readOnlyTxn, rpcs } from '../../../core/rpc/table.ts';
import { asBuffer, fromByteString } from '../../../core/util/bytes.ts';
import { type Compare, CompareResult, CompareTarget, type RequestOp } from '../../../core/wire/messages.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { normalizeArgs } from '../../input/arguments.ts';
import { goQuote, goUnquote, parseInteger, splitCommandLine } from '../../input/go-text.ts';
import { createLineReader, type LineSource } from '../../input/lines.ts';
import { clampToSafeInteger } from '../../input/numbers.ts';
import { printTxn } from './kv-output.ts';
import {
  addDelFlags,
  addGetFlags,
  addPutFlags,
  buildDeleteRequest,
  buildPutRequest,
  buildRangeRequest,
  type DelFlags,
  type GetFlags,
  type PutFlags,
} from './requests.ts';

const HELP = `
Reads three lists from standard input, each ending with a blank line: the
comparisons, the requests to run if all comparisons succeed, and the requests to
run otherwise.

Comparison targets are create (c), mod (m), version (ver), value (val) and
lease. Operators are =, !=, < and >. Inside double quotes, an escape such as
"\\xff" represents one byte.

Example:
  $ rosterctl txn <<'END'
  mod("/app/port") > "0"

  put /app/port 8081

  put /app/port 8080
  get /app/ --prefix

  END`;

export function addTxnCommand(program: Command, context: Context): void {
  program
    .command('txn [args...]')
    .usage('[options]')
    .description('Runs comparisons and requests in a single transaction')
    .option('-i, --interactive', 'print a prompt before each line of input')
    .addHelpText('after', HELP)
    .action((args: string[], flags: { interactive?: boolean }) => runTxn(context, args, flags.interactive === true));
}

async function runTxn(context: Context, args: readonly string[], interactive: boolean): Promise<void> {
  if (args.length > 0) throw new CommandError('txn command does not accept argument', Exit.BAD_ARGUMENTS);
  const prompt = (text: string) => {
    if (interactive) context.print(text);
  };
  const lines = createLineReader(context.io.stdin);
  try {
    prompt('compares:');
    const compare = await readSection(lines, parseCompare);
    prompt('success requests (get, put, del):');
    const success = await readSection(lines, parseRequest);
    prompt('failure requests (get, put, del):');
    const failure = await readSection(lines, parseRequest);
    const method = success.concat(failure).every((op) => op.request_range) ? readOnlyTxn : rpcs.txn;
    printTxn(context, await context.client.call(method, { compare, success, failure }, context.call));
  } finally {
    lines.close();
  }
}

async function readSection<T>(lines: LineSource, parse: (line: string) => T): Promise<T[]> {
  const items: T[] = [];
  for (;;) {
    const line = (await lines.next())?.trim();
    if (line === undefined) throw new CommandError('EOF', Exit.INVALID_INPUT);
    if (line === '') return items;
    items.push(parse(line));
  }
}

const OPERATORS: Readonly<Record<string, number>> = {
  '=': CompareResult.values.EQUAL,
  '!=': CompareResult.values.NOT_EQUAL,
  '>': CompareResult.values.GREATER,
  '<': CompareResult.values.LESS,
};

/** Parses `mod("key") > "0"`. Throws a CommandError that quotes the line. */
export function parseCompare(line: string): Compare {
  const open = line.indexOf('(');
  if (open === -1) throw invalidInputError(`malformed comparison: ${line}`);
  const target = line.slice(0, open);
  const key = goUnquote(line.slice(open + 1).trimStart());
  const middle = /^\)\s*(\S+)\s*/.exec(key?.rest ?? '');
  const value = middle === null ? undefined : goUnquote(key!.rest.slice(middle[0].length));
  const quote = (text: string | undefined) => goQuote(asBuffer(fromByteString(text ?? '')));
  if (value === undefined) {
    const got = `${target}(${quote(key?.value)}) ${middle?.[1] ?? ''} ""`;
    throw invalidInputError(`malformed comparison: ${line}; got ${got}`);
  }
  const result = OPERATORS[middle![1]!];
  if (result === undefined) throw invalidInputError(`malformed comparison: ${line} (unknown operator ${middle![1]})`);
  return { result, key: key!.value, range_end: '', ...parseOperand(target, value.value, line) };
}

function parseOperand(target: string, text: string, line: string): Pick<Compare, 'target'> & Partial<Compare> {
  const { CREATE, MOD, VALUE, VERSION, LEASE } = CompareTarget.values;
  const parseNumber = (base: 10 | 16) => {
    const value = parseInteger(text, base);
    if (typeof value === 'bigint') return value;
    throw invalidInputError(`invalid txn compare request: ${line} (${value.complaint})`);
  };
  switch (target) {
    case 'ver':
    case 'version':
      return { target: VERSION, version: clampToSafeInteger(parseNumber(10)) };
    case 'c':
    case 'create':
      return { target: CREATE, create_revision: clampToSafeInteger(parseNumber(10)) };
    case 'm':
    case 'mod':
      return { target: MOD, mod_revision: clampToSafeInteger(parseNumber(10)) };
    case 'val':
    case 'value':
      return { target: VALUE, value: fromByteString(text) };
    case 'lease':
      return { target: LEASE, lease: parseNumber(16) };
    default:
      throw invalidInputError(`malformed comparison: ${line} (unknown target ${target})`);
  }
}

/** Parses `put KEY VALUE`, `get KEY` or `del KEY` with the flags of those commands. */
export function parseRequest(line: string): RequestOp {
  const words = splitCommandLine(line);
  if (words.length < 2) throw invalidInputError(`invalid txn compare request: ${line}`);
  let op: RequestOp | undefined;
  const program = new Command('txn').exitOverride().configureOutput({ writeErr: () => {}, writeOut: () => {} });
  const withExitOverride = (command: Command) => command.exitOverride();
  addPutFlags(withExitOverride(program.command('put [args...]'))).action((args: string[], flags: PutFlags) => {
    if (args.length === 1 && !flags.ignoreValue)
      throw invalidInputError(`invalid txn request: ${line}: put needs a value`);
    op = { request_put: buildPutRequest(args, flags) };
  });
  addGetFlags(withExitOverride(program.command('get [args...]'))).action((args: string[], flags: GetFlags) => {
    op = { request_range: buildRangeRequest(args, flags) };
  });
  addDelFlags(withExitOverride(program.command('del [args...]'))).action((args: string[], flags: DelFlags) => {
    op = { request_delete_range: buildDeleteRequest(args, flags) };
  });
  try {
    program.parse(normalizeArgs(program, words), { from: 'user' });
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw invalidInputError(`invalid txn request: ${line}`);
  }
  if (op === undefined) throw invalidInputError(`invalid txn request: ${line}`);
  return op;
}

const invalidInputError = (text: string) => new CommandError(text, Exit.INVALID_INPUT);

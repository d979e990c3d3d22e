/**
 * The `make-mirror` command. Copies a prefix to another cluster and keeps the copy up to date. Each revision is applied
 * as a single transaction, unless it exceeds the destination's transaction size limit.
 */

import type { Command } from 'commander';
import { splitEndpoints } from '../../../client/flags/connection.ts';
import type { Client, RequestOp } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { del, put } from '../../../client/kv/txn.ts';
import { rosterError } from '../../../core/errors.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { EventType } from '../../../core/wire/messages.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { loadTlsOptions, readCredentials } from '../../connection/credentials.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { createDefaultTrueOption } from '../../input/arguments.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { allowBinaryArgs } from '../../input/raw-input.ts';

interface MirrorFlags {
  prefix: string;
  rev: number;
  maxTxnOps: number;
  destPrefix: string;
  noDestPrefix?: boolean;
  destCert: string;
  destKey: string;
  destCacert: string;
  destInsecureTransport: boolean;
  destUser: string;
  destPassword: string;
  destPasswordFile: string;
}

const REPORT_INTERVAL_MS = 30_000;

export function addMakeMirrorCommand(program: Command, context: Context): void {
  const command = allowBinaryArgs(program.command('make-mirror [args...]'), { options: ['prefix', 'destPrefix'] })
    .usage('[options] <destination>[,<destination>...]')
    .description('Mirrors a prefix to the cluster at the destination endpoints')
    .option('--prefix <prefix>', 'key-value prefix to mirror', '')
    .option('--rev <n>', 'revision to start from; 0 copies all keys first', createIntegerParser('rev'), 0)
    .option(
      '--max-txn-ops <n>',
      'maximum number of operations per transaction',
      createIntegerParser('max-txn-ops'),
      128,
    )
    .option('--dest-prefix <prefix>', 'mirror the prefix to a different prefix', '');
  // Commander treats "--no-" as a negation, so --no-dest-prefix sets `destPrefix` to false.
  command
    .option('--no-dest-prefix', 'mirror key-values to the root of the destination cluster')
    .option('--dest-cert <file>', 'TLS client certificate file for the destination', '')
    .option('--dest-key <file>', 'private key file for --dest-cert', '')
    .option('--dest-cacert <file>', "CA bundle used to verify the destination's certificate", '')
    .addOption(
      createDefaultTrueOption('--dest-insecure-transport', 'use plaintext unless the destination starts with https://'),
    )
    .option('--dest-user <name:password>', 'username for the destination cluster', '')
    .option('--dest-password <password>', 'password, if not included in --dest-user', '')
    .option('--dest-password-file <file>', 'password file, reread on each authentication', '')
    .addHelpText('after', '\nExample:\n  $ rosterctl make-mirror other:2379 --prefix /app/ --dest-prefix /copy/')
    .action((args: string[], flags: MirrorFlags) => mirror(context, args, flags));
}

async function mirror(context: Context, args: readonly string[], flags: MirrorFlags): Promise<void> {
  if (args.length !== 1) throw new CommandError('make-mirror takes one destination argument', Exit.BAD_ARGUMENTS);
  context.setDefaultReason(`mirrored from ${context.globals.endpoints.join(',')}`);
  const files = { cert: flags.destCert, key: flags.destKey, cacert: flags.destCacert };
  const tls = loadTlsOptions(files, { prefix: 'dest-', forceTls: !flags.destInsecureTransport });
  const login = { user: flags.destUser, password: flags.destPassword, passwordFile: flags.destPasswordFile };
  const destination = context.createClient({
    endpoints: splitEndpoints(args[0]!),
    tls,
    credentials: await readCredentials(context.io, login, 'Destination Password: '),
  });
  const copied = { keys: 0 };
  const timer = setInterval(() => context.print(String(copied.keys)), REPORT_INTERVAL_MS);
  try {
    await new Mirror(context, destination, flags, copied).run();
  } finally {
    clearInterval(timer);
    destination.close();
  }
}

class Mirror {
  readonly #context: Context;
  readonly #destination: Client;
  readonly #flags: MirrorFlags;
  readonly #copyCounts: { keys: number };
  readonly #sourcePrefix: ByteString;
  readonly #destinationPrefix: ByteString;

  constructor(context: Context, destination: Client, flags: MirrorFlags, copied: { keys: number }) {
    this.#context = context;
    this.#destination = destination;
    this.#flags = flags;
    this.#copyCounts = copied;
    this.#sourcePrefix = textToByteString(flags.prefix);
    const to = typeof flags.destPrefix === 'string' && flags.destPrefix !== '' ? flags.destPrefix : flags.prefix;
    this.#destinationPrefix = (flags.destPrefix as unknown) === false ? '' : textToByteString(to);
  }

  /** Runs until interrupted, or until the source compacts revisions that have not been copied yet. */
  async run(): Promise<void> {
    let next = this.#flags.rev;
    if (next === 0) next = (await this.#copyAll()) + 1;
    const { client, io } = this.#context;
    const source = fromByteString(this.#sourcePrefix);
    for await (const item of client.watch(source, { prefix: true, start_revision: next, signal: io.signal })) {
      if (item.kind === 'compacted' && item.reset) throw new CommandError('the source cluster was restored or rebuilt');
      if (item.kind === 'compacted') throw rosterError('Compacted');
      if (item.kind !== 'events') continue;
      await this.#apply(
        item.events.map(({ type, kv }) =>
          type === EventType.values.PUT
            ? this.#buildPutOp(kv!.key, kv!.value)
            : del({ key: this.#toDestinationKey(kv!.key) }),
        ),
      );
    }
  }

  #toDestinationKey(key: ByteString): ByteString {
    return this.#destinationPrefix + key.slice(this.#sourcePrefix.length);
  }

  #buildPutOp(key: ByteString, value: Uint8Array): RequestOp {
    return put({ key: this.#toDestinationKey(key) }, value);
  }

  /** Copies all keys, page by page, at a single revision. Returns that revision. */
  async #copyAll(): Promise<number> {
    const { client, call } = this.#context;
    let revision = 0;
    for await (const page of readPages(client, prefixRange(fromByteString(this.#sourcePrefix)), call)) {
      ({ revision } = page);
      await this.#apply(page.kvs.map((pair) => this.#buildPutOp(pair.key, pair.value)));
    }
    return revision;
  }

  /** Writes operations in order. A revision with too many operations for one transaction is split. */
  async #apply(ops: readonly RequestOp[]): Promise<void> {
    const size = Math.max(this.#flags.maxTxnOps, 1);
    for (let offset = 0; offset < ops.length; offset += size) {
      const success = ops.slice(offset, offset + size);
      await this.#destination.txn({ success }, this.#context.call);
      this.#copyCounts.keys += success.length;
    }
  }
}

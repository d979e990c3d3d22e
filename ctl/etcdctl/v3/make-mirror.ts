/**
 * The `make-mirror` command. Copies a prefix to another cluster and keeps the copy up to date. Each revision is applied
 * as a single transaction, unless it exceeds the destination's transaction size limit.
 */

import type { Command } from 'commander';
import type { Client, RequestOp } from '../../../client/index.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { readPages } from '../../../client/kv/pages.ts';
import { del, put } from '../../../client/kv/txn.ts';
import { rosterError } from '../../../core/errors.ts';
import { type ByteString, fromByteString } from '../../../core/util/bytes.ts';
import { EventType } from '../../../core/wire/messages.ts';
import { splitEndpoints } from '../../../lib/flags/connection.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { readCredentials, readTls } from '../../connection/credentials.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { onByDefault } from '../../input/arguments.ts';
import { integer } from '../../input/numbers.ts';
import { takesBytes } from '../../input/raw-input.ts';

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

const REPORT_MS = 30_000;

export function addMakeMirrorCommand(program: Command, context: Context): void {
  const command = takesBytes(program.command('make-mirror [args...]'), { options: ['prefix', 'destPrefix'] })
    .usage('[options] <destination>[,<destination>...]')
    .description('Mirrors a prefix to the cluster at the destination endpoints')
    .option('--prefix <prefix>', 'key-value prefix to mirror', '')
    .option('--rev <n>', 'revision to start from; 0 copies all keys first', integer('rev'), 0)
    .option('--max-txn-ops <n>', 'maximum number of operations per transaction', integer('max-txn-ops'), 128)
    .option('--dest-prefix <prefix>', 'mirror the prefix to a different prefix', '');
  // Commander treats "--no-" as a negation, so --no-dest-prefix sets `destPrefix` to false.
  command
    .option('--no-dest-prefix', 'mirror key-values to the root of the destination cluster')
    .option('--dest-cert <file>', 'TLS client certificate file for the destination', '')
    .option('--dest-key <file>', 'private key file for --dest-cert', '')
    .option('--dest-cacert <file>', "CA bundle used to verify the destination's certificate", '')
    .addOption(onByDefault('--dest-insecure-transport', 'use plaintext unless the destination starts with https://'))
    .option('--dest-user <name:password>', 'username for the destination cluster', '')
    .option('--dest-password <password>', 'password, if not included in --dest-user', '')
    .option('--dest-password-file <file>', 'password file, reread on each authentication', '')
    .addHelpText('after', '\nExample:\n  $ rosterctl make-mirror other:2379 --prefix /app/ --dest-prefix /copy/')
    .action((args: string[], flags: MirrorFlags) => mirror(context, args, flags));
}

async function mirror(context: Context, args: readonly string[], flags: MirrorFlags): Promise<void> {
  if (args.length !== 1) throw new CommandError('make-mirror takes one destination argument', Exit.BAD_ARGUMENTS);
  context.because(`mirrored from ${context.globals.endpoints.join(',')}`);
  const files = { cert: flags.destCert, key: flags.destKey, cacert: flags.destCacert };
  const tls = readTls(files, { prefix: 'dest-', forceTls: !flags.destInsecureTransport });
  const login = { user: flags.destUser, password: flags.destPassword, passwordFile: flags.destPasswordFile };
  const destination = context.clientOf({
    endpoints: splitEndpoints(args[0]!),
    tls,
    credentials: await readCredentials(context.io, login, 'Destination Password: '),
  });
  const copied = { keys: 0 };
  const timer = setInterval(() => context.print(String(copied.keys)), REPORT_MS);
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
  readonly #copied: { keys: number };
  readonly #from: ByteString;
  readonly #to: ByteString;

  constructor(context: Context, destination: Client, flags: MirrorFlags, copied: { keys: number }) {
    this.#context = context;
    this.#destination = destination;
    this.#flags = flags;
    this.#copied = copied;
    this.#from = textToByteString(flags.prefix);
    const to = typeof flags.destPrefix === 'string' && flags.destPrefix !== '' ? flags.destPrefix : flags.prefix;
    this.#to = (flags.destPrefix as unknown) === false ? '' : textToByteString(to);
  }

  /** Runs until interrupted, or until the source compacts revisions that have not been copied yet. */
  async run(): Promise<void> {
    let next = this.#flags.rev;
    if (next === 0) next = (await this.#copyAll()) + 1;
    const { client, io } = this.#context;
    const source = fromByteString(this.#from);
    for await (const item of client.watch(source, { prefix: true, start_revision: next, signal: io.signal })) {
      if (item.kind === 'compacted' && item.reset) throw new CommandError('the source cluster was restored or rebuilt');
      if (item.kind === 'compacted') throw rosterError('Compacted');
      if (item.kind !== 'events') continue;
      await this.#apply(
        item.events.map(({ type, kv }) =>
          type === EventType.values.PUT ? this.#put(kv!.key, kv!.value) : del({ key: this.#renamed(kv!.key) }),
        ),
      );
    }
  }

  #renamed(key: ByteString): ByteString {
    return this.#to + key.slice(this.#from.length);
  }

  #put(key: ByteString, value: Uint8Array): RequestOp {
    return put({ key: this.#renamed(key) }, value);
  }

  /** Copies all keys, page by page, at a single revision. Returns that revision. */
  async #copyAll(): Promise<number> {
    const { client, call } = this.#context;
    let revision = 0;
    for await (const page of readPages(client, prefixRange(fromByteString(this.#from)), call)) {
      ({ revision } = page);
      await this.#apply(page.kvs.map((pair) => this.#put(pair.key, pair.value)));
    }
    return revision;
  }

  /** Writes operations in order. A revision with too many operations for one transaction is split. */
  async #apply(ops: readonly RequestOp[]): Promise<void> {
    const size = Math.max(this.#flags.maxTxnOps, 1);
    for (let at = 0; at < ops.length; at += size) {
      const success = ops.slice(at, at + size);
      await this.#destination.txn({ success }, this.#context.call);
      this.#copied.keys += success.length;
    }
  }
}

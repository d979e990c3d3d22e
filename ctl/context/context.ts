/**
 * What every command uses: streams, global flags, exit codes and one client, whose module is loaded only when a command
 * needs it.
 */
import type { Readable, Writable } from 'node:stream';
import type { Client, TlsOptions } from '../../client/index.ts';
import type { ConnectionOptions } from '../../client/transport/endpoint.ts';
import type { Credentials } from '../../client/transport/login.ts';
import type { RosterError } from '../../core/errors.ts';
import { assert } from '../../core/util/assert.ts';
import { textToBytes } from '../../lib/text/byte-text.ts';
import type { Format } from './format.ts';
import { remedy } from './hints.ts';

/** etcdctl's exit codes (pkg/cobrautl). */
export const Exit = {
  OK: 0,
  ERROR: 1,
  BAD_CONNECTION: 2,
  INVALID_INPUT: 3,
  BAD_FEATURE: 4,
  INTERRUPTED: 5,
  BAD_ARGUMENTS: 128,
} as const;

/**
 * Ends the command with `Error: <message>` on stderr and this exit code. Without a message, nothing more is printed.
 */
export class CommandError extends Error {
  override name = 'CommandError';
  readonly exitCode: number;
  /** What the user can do about it. */
  hint: string | undefined;

  constructor(message: string, exitCode: number = Exit.ERROR) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** Like CommandError, without the prefix `Error:`, as etcdctl's v2 commands report errors about users and members. */
export class PlainError extends CommandError {
  override name = 'PlainError';
}

/** Ends a command that has printed its errors itself: prints only the hint for `last`. */
export function toldAlready(last: Error): CommandError {
  const error = new CommandError('');
  error.cause = last;
  return error;
}

/** The environment of a command; tests replace it. */
export interface Io {
  stdin: Readable;
  stdout: Writable;
  stderr: Writable;
  env: Readonly<Record<string, string | undefined>>;
  /** Fires when the user interrupts the command. */
  signal: AbortSignal;
}

/** The parsed global flags. */
export interface Globals {
  endpoints: string[];
  dialTimeoutMs: number;
  commandTimeoutMs: number;
  format: Format;
  hex: boolean;
  debug: boolean;
  tls: TlsOptions | undefined;
  credentials: Credentials;
  connection: ConnectionOptions;
  /** The name given with writes; the client's default if undefined. */
  author: string | undefined;
  /** Why the user writes; '' if not given. */
  message: string;
}

/** Settings of an additional client that differ from the global flags. */
export interface ClientChoice {
  endpoints?: readonly string[];
  tls?: TlsOptions | undefined;
  credentials?: Credentials;
}

/** Characters of a reason that a command gives itself: at most 4 bytes each, within the store's 512. */
const REASON_MAX = 128;

export class Context {
  readonly io: Io;
  /** Arguments after `--`; undefined when there is no `--`. */
  readonly afterDashes: readonly string[] | undefined;
  /** The exit code of a command that ends normally although the user interrupted it. */
  exitCode: number | undefined;
  #globals: Globals | undefined;
  #Client: typeof Client | undefined;
  #client: Client | undefined;
  #reason = '';
  readonly #warned = new Set<string>();

  constructor(io: Io, afterDashes?: readonly string[]) {
    this.io = io;
    this.afterDashes = afterDashes;
  }

  get globals(): Globals {
    assert(this.#globals !== undefined, 'the global flags are read before a command runs');
    return this.#globals;
  }

  set globals(globals: Globals) {
    this.#globals = globals;
  }

  /** Must be called before `client` and `clientOf`: loading the gRPC package takes a while. */
  async loadClient(): Promise<void> {
    this.#Client = (await import('../../client/etcd/client.ts')).Client;
  }

  get client(): Client {
    this.#client ??= this.clientOf();
    return this.#client;
  }

  /** An additional client, which the caller must close. */
  clientOf(choice: ClientChoice = {}): Client {
    assert(this.#Client !== undefined, 'the client is loaded before a command runs');
    const {
      endpoints,
      commandTimeoutMs,
      dialTimeoutMs,
      tls: globalTls,
      credentials,
      connection,
      author,
    } = this.globals;
    const tls = 'tls' in choice ? choice.tls : globalTls;
    return new this.#Client({
      endpoints: choice.endpoints ?? endpoints,
      timeoutMs: commandTimeoutMs,
      dialTimeoutMs,
      connection,
      ...(author !== undefined && { author }),
      ...(choice.credentials ?? credentials),
      ...(tls === undefined ? {} : { tls }),
    });
  }

  /** Options for calls: aborts them when the user interrupts the command, and says why it writes. */
  get call(): { signal: AbortSignal; reason?: string } {
    const reason = this.#globals?.message || this.#reason;
    return { signal: this.io.signal, ...(reason !== '' && { reason }) };
  }

  /** The reason of the following writes, unless the user has given one. */
  because(reason: string): void {
    const line = reason.replace(/[\p{Cc}\p{Surrogate}\u2028\u2029]/gu, '?');
    this.#reason = line.length > REASON_MAX ? `${line.slice(0, REASON_MAX - 3)}...` : line;
  }

  /** Prints a line on stdout. A string may hold bytes that are not UTF-8 (input.ts). */
  print(line: string | Uint8Array): void {
    this.io.stdout.write(
      typeof line === 'string' ? textToBytes(`${line}\n`) : Buffer.concat([line, Buffer.from('\n')]),
    );
  }

  warn(line: string): void {
    this.io.stderr.write(textToBytes(`${line}\n`));
  }

  /** For commands that read the same keys repeatedly. */
  warnOnce(line: string): void {
    if (!this.#warned.has(line)) this.warn(line);
    this.#warned.add(line);
  }

  /** What to do about `error`, if there is anything. */
  hint(error: RosterError): void {
    const text = remedy(error);
    if (text !== undefined) this.warn(`hint: ${text}`);
  }

  close(): void {
    this.#client?.close();
  }
}

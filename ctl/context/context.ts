/** Shared command context: streams, global flags, exit codes and a client whose module is loaded on demand. */
import type { Readable, Writable } from 'node:stream';
import type { TlsSettings } from '../../client/flags/connection.ts';
import type { Client, TlsOptions } from '../../client/index.ts';
import type { ConnectionOptions } from '../../client/transport/endpoint.ts';
import type { MemberFallback } from '../../client/transport/endpoint-set.ts';
import type { Credentials } from '../../client/transport/login.ts';
import type { RosterError } from '../../core/errors.ts';
import { assert } from '../../core/util/assert.ts';
import { textToBytes } from '../../lib/text/byte-text.ts';
import type { OutputFormat } from './format.ts';
import { findContextHint, findErrorHint } from './hints.ts';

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
 * Terminates the command with `exitCode` and prints `Error: <message>` to stderr. An empty message prints no error
 * line.
 */
export class CommandError extends Error {
  override name = 'CommandError';
  readonly exitCode: number;
  /** A suggested fix to show the user. */
  hint: string | undefined;

  constructor(message: string, exitCode: number = Exit.ERROR) {
    super(message);
    this.exitCode = exitCode;
  }
}

/**
 * A CommandError printed without the `Error:` prefix, matching how etcdctl's v2 commands report user and member errors.
 */
export class PlainError extends CommandError {
  override name = 'PlainError';
}

/**
 * Creates the error for a command that has already printed its own errors. Only the hint for `lastError` is printed.
 */
export function alreadyReportedError(lastError: Error): CommandError {
  const error = new CommandError('');
  error.cause = lastError;
  return error;
}

/** A command's process environment, injected so that tests can replace it. */
export interface Io {
  stdin: Readable;
  stdout: Writable;
  stderr: Writable;
  env: Readonly<Record<string, string | undefined>>;
  /** Aborted when the user interrupts the command. */
  signal: AbortSignal;
}

/** What the flags and environment variables say about which saved context to use. */
export interface ContextRequest {
  /** The value of --context or its variable. */
  readonly name: string | undefined;
  /** Whether --context is on the command line. */
  readonly isFlag: boolean;
  /** Whether the endpoints are set explicitly. */
  readonly hasEndpoints: boolean;
}

/** The parsed global flags. */
export interface Globals {
  endpoints: string[];
  dialTimeoutMs: number;
  commandTimeoutMs: number;
  format: OutputFormat;
  hex: boolean;
  debug: boolean;
  tls: TlsOptions | undefined;
  /** The TLS flags as given, without the context's settings. */
  tlsFiles: TlsSettings;
  contextRequest: ContextRequest;
  credentials: Credentials;
  /** Set for a backup job that has joined as a host. */
  fallback?: MemberFallback | undefined;
  connection: ConnectionOptions;
  /** The author recorded with writes, or undefined for the client's default. */
  author: string | undefined;
  /** The user's reason for the change, or empty if none was given. */
  message: string;
}

/** Overrides of the global flags for an additional client. */
export interface ClientOverrides {
  endpoints?: readonly string[];
  tls?: TlsOptions | undefined;
  credentials?: Credentials;
}

/** Maximum length of a generated reason, in characters. At up to 4 bytes each, this fits the store's 512-byte limit. */
const REASON_LENGTH_MAX = 128;

export class Context {
  readonly io: Io;
  /** Arguments after `--`; undefined when there is no `--`. */
  readonly argsAfterDashes: readonly string[] | undefined;
  /**
   * Explicit exit code for a command that returns normally. Takes precedence even if the user interrupted the command.
   */
  exitCode: number | undefined;
  /** The name of the saved context that supplied the endpoints, if any. */
  savedContextName: string | undefined;
  #globals: Globals | undefined;
  #Client: typeof Client | undefined;
  #client: Client | undefined;
  #reason = '';
  #printedWarnings = new Set<string>();
  readonly #outputClosed = new AbortController();

  constructor(io: Io, afterDashes?: readonly string[]) {
    this.io = { ...io, signal: AbortSignal.any([io.signal, this.#outputClosed.signal]) };
    this.argsAfterDashes = afterDashes;
  }

  get globals(): Globals {
    assert(this.#globals !== undefined, 'the global flags are read before a command runs');
    return this.#globals;
  }

  set globals(globals: Globals) {
    this.#globals = globals;
  }

  /**
   * Must be called before `client` or `createClient`. The client is loaded lazily because the gRPC package is slow to
   * import.
   */
  async loadClient(): Promise<void> {
    this.#Client = (await import('../../client/etcd/client.ts')).Client;
  }

  get client(): Client {
    this.#client ??= this.createClient();
    return this.#client;
  }

  /** Returns a context for one step of the command, which `signal` interrupts instead of the user. */
  withSignal(signal: AbortSignal): Context {
    const step = new Context({ ...this.io, signal }, this.argsAfterDashes);
    step.#globals = this.#globals;
    step.#client = this.client;
    step.#reason = this.#reason;
    step.#printedWarnings = this.#printedWarnings;
    return step;
  }

  /** Creates an additional client, which the caller must close. */
  createClient(overrides: ClientOverrides = {}): Client {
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
    const tls = 'tls' in overrides ? overrides.tls : globalTls;
    return new this.#Client(
      {
        endpoints: overrides.endpoints ?? endpoints,
        timeoutMs: commandTimeoutMs,
        dialTimeoutMs,
        connection,
        ...(author !== undefined && { author }),
        ...(overrides.credentials ?? credentials),
        ...(tls === undefined ? {} : { tls }),
      },
      overrides.endpoints === undefined ? this.globals.fallback : undefined,
    );
  }

  /** Per-call options: a signal that aborts on user interrupt, and the reason to record with writes. */
  get call(): { signal: AbortSignal; reason?: string } {
    const reason = this.#globals?.message || this.#reason;
    return { signal: this.io.signal, ...(reason !== '' && { reason }) };
  }

  /** Sets the reason recorded with subsequent writes, unless the user supplied a message. */
  setDefaultReason(reason: string): void {
    const line = reason.replace(/[\p{Cc}\p{Surrogate}\u2028\u2029]/gu, '?');
    this.#reason = line.length > REASON_LENGTH_MAX ? `${line.slice(0, REASON_LENGTH_MAX - 3)}...` : line;
  }

  /**
   * Interrupts the command once its reader has exited, as in `rosterctl watch KEY | head`. For commands that would never
   * end, or produce only output. All others finish, because their exit code matters.
   */
  stopWhenOutputCloses(): void {
    this.io.stdout.once('error', () => this.#outputClosed.abort());
  }

  get wasStoppedByClosedOutput(): boolean {
    return this.#outputClosed.signal.aborted;
  }

  /** Prints a line to stdout. Strings may encode non-UTF-8 bytes (see input.ts). */
  print(line: string | Uint8Array): void {
    this.io.stdout.write(
      typeof line === 'string' ? textToBytes(`${line}\n`) : Buffer.concat([line, Buffer.from('\n')]),
    );
  }

  warn(line: string): void {
    this.io.stderr.write(textToBytes(`${line}\n`));
  }

  /** Suppresses duplicate warnings, for commands that read the same keys repeatedly. */
  warnOnce(line: string): void {
    if (!this.#printedWarnings.has(line)) this.warn(line);
    this.#printedWarnings.add(line);
  }

  /** Prints a suggested fix for `error`, if there is one. */
  printHint(error: RosterError): void {
    const name = this.savedContextName;
    const text = (name === undefined ? undefined : findContextHint(error, name)) ?? findErrorHint(error);
    if (text !== undefined) this.warn(`hint: ${text}`);
  }

  close(): void {
    this.#client?.close();
  }
}

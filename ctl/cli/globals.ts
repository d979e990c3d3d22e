/**
 * Global flags for the v3 commands. Each can also be set with an ETCDCTL_<NAME> environment variable; the flag takes
 * precedence.
 */
import { type Command, Option } from 'commander';
import {
  DEFAULT_ENDPOINT,
  resolveTokenSettings,
  splitEndpoints,
  TOKEN_FILE_HELP,
} from '../../client/flags/connection.ts';
import type { Credentials } from '../../client/transport/login.ts';
import { parseBooleanVariable } from '../../lib/flags/boolean.ts';
import { parseDuration } from '../../lib/flags/duration.ts';
import { toEnvVarName } from '../../lib/flags/environment.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { loadTlsOptions, readCredentials } from '../connection/credentials.ts';
import { CONTEXT_FLAG_HELP, loadContextTls, selectContext } from '../connection/select-context.ts';
import { CommandError, type Context, Exit, type Globals, type Io } from '../context/context.ts';
import { FORMATS, isExportFormat, type OutputFormat } from '../context/format.ts';
import { createDefaultTrueOption } from '../input/arguments.ts';
import { expectText } from '../input/raw-input.ts';

interface Flags {
  endpoints: string;
  context: string;
  writeOut: string;
  hex: boolean;
  debug: boolean;
  dialTimeout: string;
  commandTimeout: string;
  keepaliveTime: string;
  keepaliveTimeout: string;
  maxRequestBytes: string;
  maxRecvBytes: string;
  insecureTransport: boolean;
  insecureDiscovery: boolean;
  insecureSkipTlsVerify: boolean;
  cert: string;
  key: string;
  cacert: string;
  user: string;
  password: string;
  passwordFile: string;
  authJwtToken: string;
  tokenFile: string;
  discoverySrv: string;
  discoverySrvName: string;
  author: string;
  message: string;
}

/** Creates the global options in the order that `rosterctl options` lists them. */
export function createGlobalOptions(): Option[] {
  const stringOption = (flags: string, description: string, value = '') =>
    new Option(flags, description).default(value);
  return [
    stringOption(
      '--endpoints <list>',
      'comma-separated member addresses: host:port, or http://, https:// or unix:// URLs',
      DEFAULT_ENDPOINT,
    ),
    stringOption('--context <name>', CONTEXT_FLAG_HELP),
    stringOption('-w, --write-out <format>', 'output format: fields, json, protobuf, simple, table', 'simple'),
    new Option('--hex', 'print byte strings and IDs in hexadecimal'),
    new Option('--debug', 'print the endpoints in use to standard error'),
    stringOption('--dial-timeout <duration>', 'timeout for connecting to a member', '2s'),
    stringOption('--command-timeout <duration>', 'timeout for short-running commands', '5s'),
    stringOption('--keepalive-time <duration>', 'idle time before a keepalive ping', '2s'),
    stringOption('--keepalive-timeout <duration>', 'timeout for a keepalive ping', '6s'),
    stringOption('--max-request-bytes <n>', 'maximum request size in bytes; 0 for no limit', '0'),
    stringOption('--max-recv-bytes <n>', 'maximum response size in bytes; 0 for no limit', '0'),
    createDefaultTrueOption('--insecure-transport', 'use plaintext unless an endpoint starts with https://'),
    createDefaultTrueOption('--insecure-discovery', 'accept SRV records for non-TLS endpoints'),
    new Option('--insecure-skip-tls-verify', 'accept any server certificate (testing only)'),
    stringOption('--cert <file>', 'TLS client certificate file'),
    stringOption('--key <file>', 'private key file for --cert'),
    stringOption('--cacert <file>', 'CA bundle used to verify the server certificate'),
    stringOption('--token-file <file>', TOKEN_FILE_HELP),
    stringOption('--user <name:password>', 'username; prompts if the password is omitted'),
    stringOption('--password <password>', 'password, if not included in --user'),
    stringOption('--password-file <file>', 'password file, reread on each authentication'),
    stringOption('--auth-jwt-token <token>', 'JWT to use instead of a username and password'),
    stringOption('-d, --discovery-srv <domain>', 'domain to query for SRV records that list the endpoints'),
    stringOption('--discovery-srv-name <name>', 'service name to use for SRV discovery'),
    stringOption('-m, --message <text>', 'one-line reason for the change, shown by rosterctl history'),
    stringOption('--author <name>', 'author recorded for unauthenticated writes (default: user@host)'),
  ];
}

/** Rejects with a CommandError if a flag or environment variable is invalid. */
export async function readGlobals(
  program: Command,
  context: Context,
  action: Command,
  usesContext: boolean,
): Promise<Globals> {
  const { io } = context;
  const flags = mergeEnvFlags(program, io);
  const isFlag = (name: keyof Flags): boolean => program.getOptionValueSource(name) === 'cli';
  const hasEndpoints = isFlag('endpoints') || Boolean(io.env.ETCDCTL_ENDPOINTS || flags.discoverySrv);
  const contextRequest = { name: flags.context, isFlag: isFlag('context'), hasEndpoints };
  const saved = usesContext ? selectContext(io.env, contextRequest) : undefined;
  context.savedContextName = saved?.name;
  const endpoints = saved === undefined ? await resolveEndpoints(flags) : [...saved.endpoints];
  const { cacert, cert, key, insecureSkipTlsVerify } = flags;
  const tls =
    saved === undefined
      ? loadTlsOptions({ ...flags, endpoints }, { forceTls: !flags.insecureTransport })
      : loadContextTls(saved, flags);
  // The server prefers a token to a certificate, so the saved token would hide the user of an explicit --cert.
  const savedCredentials = saved?.token === undefined || cert ? {} : { token: saved.token };
  const orSaved = (given: Credentials): Credentials => (Object.keys(given).length > 0 ? given : savedCredentials);
  const tokenSettings = resolveTokenSettings(program.opts(), io.env);
  return {
    endpoints,
    dialTimeoutMs: parseDurationFlag('dial-timeout', flags.dialTimeout),
    commandTimeoutMs: parseDurationFlag('command-timeout', flags.commandTimeout),
    format: parseOutputFormat(flags.writeOut, action),
    hex: flags.hex,
    debug: flags.debug,
    tls,
    tlsFiles: { cacert, cert, key, insecureSkipTlsVerify },
    contextRequest,
    author: flags.author || undefined,
    message: flags.message.trim(),
    credentials: orSaved(await readCredentials(io, { ...flags, ...tokenSettings }, 'Password: ')),
    connection: {
      keepaliveTimeMs: parseDurationFlag('keepalive-time', flags.keepaliveTime),
      keepaliveTimeoutMs: parseDurationFlag('keepalive-timeout', flags.keepaliveTimeout),
      sendBytesMax: parseBytesFlag('max-request-bytes', flags.maxRequestBytes),
      receiveBytesMax: parseBytesFlag('max-recv-bytes', flags.maxRecvBytes),
    },
  };
}

function mergeEnvFlags(program: Command, io: Io): Flags {
  const flags: Record<string, unknown> = { ...program.opts() };
  for (const option of program.options) {
    const name = option.attributeName();
    const variable = toEnvVarName(option.name(), 'ETCDCTL');
    const text = io.env[variable];
    if (text && program.getOptionValueSource(name) !== 'cli') {
      flags[name] = option.isBoolean() || option.optional ? parseEnvBoolean(variable, text) : text;
    } else if (option.isBoolean()) flags[name] ??= false;
    if (typeof flags[name] === 'string') expectText(flags[name]);
  }
  return flags as unknown as Flags;
}

function parseEnvBoolean(variable: string, text: string): boolean {
  try {
    return parseBooleanVariable(variable, text);
  } catch (error) {
    throw new CommandError(toErrorMessage(error));
  }
}

function parseOutputFormat(text: string, action: Command): OutputFormat {
  if (isExportFormat(text) && action.name() === 'show' && action.parent?.name() === 'config') return text;
  if ((FORMATS as readonly string[]).includes(text)) return text as OutputFormat;
  throw new CommandError('unsupported output format', Exit.BAD_FEATURE);
}

function parseDurationFlag(name: string, text: string): number {
  const ms = parseDuration(text);
  if (ms !== undefined) return ms;
  const reason = /^\d+$/.test(text) ? 'missing unit in duration' : 'invalid duration';
  throw new CommandError(`invalid argument "${text}" for "--${name}" flag: time: ${reason} "${text}"`);
}

function parseBytesFlag(name: string, text: string): number {
  if (/^\d+$/.test(text)) return Number(text);
  throw new CommandError(
    `invalid argument "${text}" for "--${name}" flag: strconv.ParseUint: parsing "${text}": invalid syntax`,
  );
}

async function resolveEndpoints(flags: Flags): Promise<string[]> {
  if (flags.discoverySrv === '') return splitEndpoints(flags.endpoints);
  const { discoverEndpoints: discovered } = await import('../connection/srv-discovery.ts');
  return discovered(flags.discoverySrv, flags.discoverySrvName, flags.insecureDiscovery);
}

/** All settings of `roster confd`, including those of confd itself: names, types and the text of `--help`. */
import { LOG_FORMATS, LOG_LEVELS } from '../../core/util/log-options.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { parseDuration } from '../../lib/flags/duration.ts';
import type { Flag } from '../../lib/flags/table.ts';
import { choice, flag, list, literal } from '../../lib/flags/values.ts';

export interface Setting<T> extends Flag<T> {
  /** Placeholder for the value in --help. */
  readonly takes?: string;
  /** Name in confd.toml, in lower case, if it differs from the flag. */
  readonly key?: string;
}

const toggle = (help: string): Setting<boolean> => flag(false, help);
const string = (takes: string, help: string, initial = ''): Setting<string> => ({ ...literal(initial, help), takes });
const strings = (takes: string, help: string): Setting<readonly string[]> => ({
  ...list(''),
  help,
  takes,
  repeatable: true,
});

function oneOf<const T extends string>(initial: T, options: readonly T[], help: string): Setting<T> {
  return { ...choice(initial, options, help), takes: options.join('|') };
}

/** As in confd, a bare number means seconds. */
function parseSeconds(text: string): number {
  const ms = parseDuration(text, 's');
  if (ms === undefined) throw new UsageError('must be a number of seconds, or a duration such as 30s');
  return ms;
}

function parseInterval(text: string): number {
  const ms = parseSeconds(text);
  if (ms === 0) throw new UsageError('must be above 0');
  return ms;
}

/** Parses `min` or `min:max` for debouncing. As in consul-template, max defaults to four times min. */
function parseWait(text: string): { minMs: number; maxMs: number } {
  const [minMs = 0, maxMs = minMs * 4, ...rest] = text.split(':').map(parseSeconds);
  if (rest.length === 0 && maxMs >= minMs) return { minMs, maxMs };
  throw new UsageError('must be a delay such as 20ms, or a range such as 20ms:200ms');
}

const OPERATION = {
  onetime: toggle('render everything once and exit, with code 1 if anything failed'),
  watch: toggle('watch the store for changes instead of polling it'),
  noop: toggle('print the changes as a diff, without making them'),
  'sync-only': toggle('write files without check_cmd and reload_cmd'),
  'keep-stage-file': { ...toggle('keep staged files'), key: 'keepstagefile' },
  'check-config': toggle('check all resources and templates, and exit'),
  stdout: toggle('print the files instead of writing them, and exit'),
  require: strings('KEY', 'with --onetime: wait until this key or one below it exists; repeatable'),
  timeout: {
    initial: 10_000,
    parse: parseSeconds,
    takes: 'DURATION',
    help: 'time limit of --onetime for the store and --require (default 10s)',
  },
  listen: string('ADDRESS', 'serve /health, /ready, /metrics and /status on host:port or a socket'),
  'allow-host': { ...strings('NAME', 'additional allowed Host header, or .DOMAIN; repeatable'), key: 'allow_host' },
  publish: {
    ...oneOf(
      'none',
      ['none', 'state', 'output'],
      'publish the state of each template in the store, and its output (default none; alone: state)',
    ),
    bareValue: 'state',
  },
  'node-name': { ...string('NAME', 'name of this host in the published keys (default: host name)'), key: 'node_name' },
  'metrics-addr': { ...string('ADDRESS', 'same as --listen'), key: 'metrics_addr', aliasOf: 'listen' },
  interval: {
    initial: 600_000,
    parse: parseInterval,
    takes: 'SECONDS',
    help: 'interval for polling and for comparing all files (default 600; with --watch 60)',
  },
  wait: {
    initial: { minMs: 20, maxMs: 200 },
    parse: parseWait,
    takes: 'MIN[:MAX]',
    help: 'time for collecting changes before a render (default 20ms:200ms)',
  },
  version: toggle('print the version and exit'),
};

const FILES_AND_KEYS = {
  confdir: string('DIR', 'directory with conf.d/ and templates/ (default /etc/confd)', '/etc/confd'),
  'config-file': string('FILE', 'settings file (default <confdir>/confd.toml)'),
  prefix: string('PATH', 'key prefix, instead of the one in each resource'),
  'prefix-mode': {
    ...oneOf(
      'replace',
      ['replace', 'join'],
      'replace the prefix of each resource (default), or put --prefix in front of it',
    ),
    key: 'prefix_mode',
  },
  'log-level': { ...oneOf('info', LOG_LEVELS, `${LOG_LEVELS.join(', ')} (default info)`), takes: 'LEVEL' },
  'log-format': { ...oneOf('json', LOG_FORMATS, 'format of the log (default json)'), key: 'log_format' },
};

const KEY_SOURCES = {
  backend: strings('NAME', 'etcdv3 (default), etcd (the same), redis, file or env; the last of several wins'),
  node: {
    ...strings('ADDRESS', 'address of a server, repeatable (default 127.0.0.1:2379; redis 127.0.0.1:6379)'),
    key: 'nodes',
  },
  endpoints: { ...strings('LIST', 'same as --node, separated by commas'), aliasOf: 'node' },
  scheme: oneOf('http', ['http', 'https'], 'scheme for nodes without one'),
  'srv-domain': { ...string('DOMAIN', 'find the nodes in the SRV records of _BACKEND._tcp.DOMAIN'), key: 'srv_domain' },
  'srv-record': { ...string('NAME', 'find the nodes in the SRV records of this name'), key: 'srv_record' },
  file: {
    ...strings('PATH', 'file or directory of values for --backend file, repeatable'),
    // A path may contain a comma.
    parse: (path: string): readonly string[] => (path === '' ? [] : [path]),
  },
  filter: string('GLOB', 'names of the files to read in such a directory (default *)'),
  separator: string('TEXT', 'separator in the keys of Redis (default /)'),
};

const CREDENTIALS = {
  username: string('NAME', 'user of the store'),
  password: string('TEXT', 'password; set CONFD_PASSWORD instead to hide it from the process list'),
  'password-file': { ...string('FILE', 'file with the password, read at each login'), key: 'password_file' },
  'auth-token': { ...string('TOKEN', 'token of the store, instead of a login'), key: 'auth_token' },
  'client-cert': { ...string('FILE', 'client certificate'), key: 'client_cert' },
  'client-key': { ...string('FILE', 'key of the client certificate'), key: 'client_key' },
  'client-ca-keys': { ...string('FILE', 'trusted CA certificates'), key: 'client_cakeys' },
  'client-insecure': { ...toggle('do not verify the certificate of the server'), key: 'client_insecure' },
  'secret-key-file': { ...string('FILE', 'decryption keys'), key: 'secret_key_file' },
  'basic-auth': { ...toggle('no effect: --username alone is enough'), key: 'basic_auth' },
};

/** Settings of unsupported backends and of features that confd has dropped, with their purpose. They have no effect. */
export const IGNORED_SETTINGS: Readonly<Record<string, string>> = {
  'auth-type': 'vault',
  'app-id': 'vault',
  'user-id': 'vault',
  'role-id': 'vault',
  'secret-id': 'vault',
  path: 'vault',
  table: 'dynamodb',
  'secret-keyring': 'values encrypted with PGP, which are not supported',
};

const IGNORED: object = Object.fromEntries(
  Object.keys(IGNORED_SETTINGS).map((name) => [name, { ...string('TEXT', ''), key: name.replaceAll('-', '_') }]),
);

export const SETTINGS = { ...OPERATION, ...FILES_AND_KEYS, ...KEY_SOURCES, ...CREDENTIALS, ...IGNORED };

const SECTIONS: Readonly<Record<string, Readonly<Record<string, Setting<unknown>>>>> = {
  Operation: OPERATION,
  'Files and keys': FILES_AND_KEYS,
  'Key sources': KEY_SOURCES,
  Credentials: CREDENTIALS,
};

/** Returns the text of `--help`. */
export function usage(): string {
  const sections = Object.entries(SECTIONS).map(([title, settings]) => {
    const lines = Object.entries(settings).map(
      ([name, { takes = '', help }]) => `  --${`${name} ${takes}`.padEnd(26)}${help}`,
    );
    return `${title}:\n${lines.join('\n')}\n`;
  });
  return `usage: roster confd [flags]
       roster confd status --listen ADDRESS   show the status of a running renderer

Renders the templates of confd's conf.d/*.toml whenever their keys change.

${sections.join('\n')}
Flags can also be set as variables (CONFD_LOG_LEVEL) or in confd.toml.
Accepted for compatibility with confd, without effect: ${Object.keys(IGNORED_SETTINGS).join(' ')}.
`;
}

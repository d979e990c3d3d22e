/** All `roster confd` settings, including those inherited from confd: names, types and `--help` text. */

import { TOKEN_FILE_HELP } from '../../client/flags/connection.ts';
import { JOIN_FILE_HELP } from '../../client/flags/join-file.ts';
import { LOG_FORMATS, LOG_LEVELS } from '../../core/util/log-options.ts';
import { UsageError } from '../../core/util/usage-error.ts';
import { parseDuration } from '../../lib/flags/duration.ts';
import { wrapWords } from '../../lib/flags/help.ts';
import type { Flag, FlagTable } from '../../lib/flags/table.ts';
import { choice, flag, list, literal } from '../../lib/flags/values.ts';
import { defineProxyFlags, ROUTE_FLAGS } from '../proxies/flags.ts';
import { HTTPS_FLAGS } from '../proxies/https-flags.ts';

export interface Setting<T> extends Flag<T> {
  /** The lowercase name in confd.toml, if it differs from the flag name. */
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

/** As in confd, a bare number means seconds. */
function parseSeconds(text: string): number {
  const ms = parseDuration(text, 's');
  if (ms === undefined) throw new UsageError('must be a number of seconds or a duration such as 30s');
  return ms;
}

function parseInterval(text: string): number {
  const ms = parseSeconds(text);
  if (ms === 0) throw new UsageError('must be greater than 0');
  return ms;
}

/** Parses `min` or `min:max` for debouncing. As in consul-template, max defaults to four times min. */
function parseWait(text: string): { minMs: number; maxMs: number } {
  const [minMs = 0, maxMs = minMs * 4, ...rest] = text.split(':').map(parseSeconds);
  if (rest.length === 0 && maxMs >= minMs) return { minMs, maxMs };
  throw new UsageError('must be a delay such as 20ms or a range such as 20ms:200ms');
}

const OPERATION_SETTINGS = {
  onetime: toggle('render all templates once and exit; the exit code is 1 on any failure'),
  watch: toggle('watch the store for changes instead of polling it'),
  noop: toggle('print pending changes as a diff without applying them'),
  'sync-only': toggle('write files without running checks, reloading services or starting exec_cmd'),
  'keep-stage-file': { ...toggle('keep the temporary file of each render, for debugging'), key: 'keepstagefile' },
  'check-config': toggle('validate all template resources and templates, then exit'),
  stdout: toggle('print the rendered files instead of writing them, then exit'),
  require: strings('KEY', 'with --onetime, wait until this key or a key under it exists; repeatable'),
  timeout: {
    initial: 10_000,
    parse: parseSeconds,
    takes: 'DURATION',
    help: 'how long --onetime waits for the cluster and for --require (default 10s)',
  },
  listen: string('ADDRESS', 'serve /health, /ready, /metrics and /status on host:port or a Unix socket'),
  'allow-host': {
    ...strings('NAME', 'additional allowed Host header, or .DOMAIN for all subdomains; repeatable'),
    key: 'allow_host',
  },
  publish: {
    ...choice(
      'auto',
      ['auto', 'none', 'state', 'output'],
      'what to publish to the store: file status with full errors (state), also file contents (output), or nothing ' +
        '(none); auto publishes status without command output or values, if watching a Roster cluster; --publish ' +
        'alone means state (default auto)',
    ),
    bareValue: 'state',
  },
  'node-name': {
    ...string('NAME', 'node name for published status and rollouts (default: the hostname)'),
    key: 'node_name',
  },
  label: { ...strings('KEY=VALUE', 'label for selecting canaries; repeatable'), key: 'labels' },
  'metrics-addr': { ...string('ADDRESS', 'alias for --listen'), key: 'metrics_addr', aliasOf: 'listen' },
  interval: {
    initial: 600_000,
    parse: parseInterval,
    takes: 'SECONDS',
    help: 'how often to poll the backend and check files for drift (default 600, or 60 with --watch)',
  },
  wait: {
    initial: undefined as ReturnType<typeof parseWait> | undefined,
    parse: parseWait,
    takes: 'MIN[:MAX]',
    help:
      'minimum and maximum time to wait for more changes before rendering ' +
      '(default 20ms:200ms, but an isolated key change that needs no check or reload is rendered at once)',
  },
  version: toggle('print the version and exit'),
};

const FILE_AND_KEY_SETTINGS = {
  confdir: string('DIR', 'directory that contains conf.d/ and templates/ (default /etc/confd)', '/etc/confd'),
  template: {
    ...strings(
      'SRC:DEST[:COMMAND]',
      'render the Go template SRC (Handlebars if named *.hbs) to DEST from the keys that it reads, and run COMMAND ' +
        'after each change; repeatable; implies --watch; conf.d and confd.toml are then read only with --confdir',
    ),
    // A command may contain a comma.
    parse: (text: string): readonly string[] => [text],
    key: 'templates',
  },
  'config-file': string('FILE', 'TOML file with these settings (default <confdir>/confd.toml)'),
  prefix: string('PATH', 'key prefix; overrides the prefix in each template resource'),
  'prefix-mode': {
    ...choice(
      'replace',
      ['replace', 'join'],
      "whether --prefix replaces each resource's prefix or is prepended to it (default replace)",
    ),
    key: 'prefix_mode',
  },
  'log-level': {
    ...choice('info', LOG_LEVELS, `minimum severity to log: ${LOG_LEVELS.join(', ')} (default info)`),
    takes: 'LEVEL',
  },
  'log-format': {
    ...choice('json', LOG_FORMATS, 'log format; console is human-readable (default json)'),
    key: 'log_format',
  },
};

/** Gives each flag a name with underscores in confd.toml. */
function withFileKeys<Table extends FlagTable>(flags: Table): Table {
  const entries = Object.entries(flags).map(([name, each]) => [name, { ...each, key: name.replaceAll('-', '_') }]);
  return Object.fromEntries(entries) as Table;
}

const ROUTE_SETTINGS = withFileKeys({
  ...defineProxyFlags(
    'run this proxy and make it serve the routes, instead of reading conf.d; implies --watch and --publish; reads include files from --confdir, and routes.tmpl only if that flag is given',
  ),
  ...ROUTE_FLAGS,
  ...HTTPS_FLAGS,
});

const OUTAGE_PROTECTION_SETTINGS = {
  'state-dir': {
    ...string(
      'DIR',
      'directory in which to save the host credential and last known service instances (default <confdir>/.state, or $STATE_DIRECTORY or ' +
        '~/.local/state/roster/confd without one); --template and --proxy use a subdirectory',
    ),
    key: 'state_dir',
  },
  'max-hold': {
    initial: 0,
    parse: parseSeconds,
    takes: 'DURATION',
    help: 'how long to hold expired instances; 0 turns holds off (default 24h, or 5m with --no-hold-probes)',
    key: 'max_hold',
  },
  'no-hold-probes': {
    ...toggle('hold expired instances without checking that they accept connections'),
    key: 'no_hold_probes',
  },
  'allow-deleted-prefix': {
    ...toggle('apply the deletion of all keys under a released prefix instead of keeping their last values'),
    key: 'allow_deleted_prefix',
  },
  'allow-empty-services': {
    ...toggle('apply a template edit that replaces a service with one that has no instances'),
    key: 'allow_empty_services',
  },
  'allow-encrypted': {
    ...toggle('without a key, write encrypted values as they are, for a service that decrypts them'),
    key: 'allow_encrypted',
  },
};

const KEY_SOURCE_SETTINGS = {
  backend: strings(
    'NAME',
    'etcdv3 (default; alias: etcd), redis, file or env; repeatable, later backends take precedence',
  ),
  node: {
    ...strings('ADDRESS', 'server address; repeatable (default 127.0.0.1:2379, or 127.0.0.1:6379 for redis)'),
    key: 'nodes',
  },
  endpoints: { ...strings('LIST', 'comma-separated server addresses; alias for --node'), aliasOf: 'node' },
  'no-learn-members': {
    ...toggle('do not fall back to other cluster members when no server address is reachable'),
    key: 'no_learn_members',
  },
  scheme: choice(
    'http',
    ['http', 'https'],
    'URL scheme for server addresses that do not specify one; TLS settings imply https',
  ),
  'srv-domain': {
    ...string('DOMAIN', 'discover servers from the SRV records for _BACKEND._tcp.DOMAIN'),
    key: 'srv_domain',
  },
  'srv-record': { ...string('NAME', 'discover servers from the SRV records for this name'), key: 'srv_record' },
  file: {
    ...strings('PATH', 'file or directory to read with --backend file; repeatable'),
    // A path may contain a comma.
    parse: (path: string): readonly string[] => (path === '' ? [] : [path]),
  },
  filter: string('GLOB', 'file name pattern for directories passed to --file (default *)'),
  separator: string('STRING', 'Redis key separator (default /)'),
};

const CREDENTIAL_SETTINGS = {
  'join-file': { ...string('FILE', JOIN_FILE_HELP), key: 'join_file' },
  'token-file': { ...string('FILE', TOKEN_FILE_HELP), key: 'token_file' },
  username: string('NAME', 'username for authentication'),
  password: string('PASSWORD', 'password; set CONFD_PASSWORD instead to hide it from the process list'),
  'password-file': { ...string('FILE', 'file that contains the password; reread at each login'), key: 'password_file' },
  'auth-token': {
    ...string('TOKEN', 'authentication token to use instead of a username and password'),
    key: 'auth_token',
  },
  'client-cert': { ...string('FILE', 'TLS client certificate (PEM)'), key: 'client_cert' },
  'client-key': { ...string('FILE', 'private key for --client-cert (PEM)'), key: 'client_key' },
  'client-ca-keys': { ...string('FILE', 'CA certificates used to verify the server (PEM)'), key: 'client_cakeys' },
  'client-insecure': { ...toggle('skip verification of the server certificate'), key: 'client_insecure' },
  'secret-key-file': {
    ...string('FILE', 'file with the keys for encrypted values and stored certificates'),
    key: 'secret_key_file',
  },
  'basic-auth': { ...toggle('has no effect; setting --username is sufficient'), key: 'basic_auth' },
};

/**
 * Settings for unsupported backends and for features that confd has dropped, mapped to their purpose. They have no
 * effect.
 */
export const IGNORED_SETTINGS: Readonly<Record<string, string>> = {
  'auth-type': 'vault',
  'app-id': 'vault',
  'user-id': 'vault',
  'role-id': 'vault',
  'secret-id': 'vault',
  path: 'vault',
  table: 'dynamodb',
  'secret-keyring': 'PGP-encrypted values, which are not supported',
};

const IGNORED_FLAGS: object = Object.fromEntries(
  Object.keys(IGNORED_SETTINGS).map((name) => [name, { ...string('TEXT', ''), key: name.replaceAll('-', '_') }]),
);

export const SETTINGS = {
  ...OPERATION_SETTINGS,
  ...FILE_AND_KEY_SETTINGS,
  ...ROUTE_SETTINGS,
  ...OUTAGE_PROTECTION_SETTINGS,
  ...KEY_SOURCE_SETTINGS,
  ...CREDENTIAL_SETTINGS,
  ...IGNORED_FLAGS,
};

export const SETTING_GROUPS: Readonly<Record<string, Readonly<Record<string, Setting<unknown>>>>> = {
  Operation: OPERATION_SETTINGS,
  'Files and keys': FILE_AND_KEY_SETTINGS,
  Routes: ROUTE_SETTINGS,
  'Outage protection': OUTAGE_PROTECTION_SETTINGS,
  'Key sources': KEY_SOURCE_SETTINGS,
  Credentials: CREDENTIAL_SETTINGS,
};

/** Returns the `--help` text. */
export function formatUsage(): string {
  const sections = Object.entries(SETTING_GROUPS).map(([title, settings]) => {
    const lines = Object.entries(settings).map(([name, setting]) => describeSetting(name, setting));
    return `${title}:\n${lines.join('\n')}\n`;
  });
  return `usage: roster confd [flags]
       roster confd status --listen ADDRESS   show a running renderer's status

Runs the renderer, which renders the templates defined in conf.d/*.toml or by
--template whenever their keys change. With --proxy, runs a load balancer.

${sections.join('\n')}
Flags can also be set in confd.toml or as environment variables, such as
CONFD_LOG_LEVEL.
Accepted for confd compatibility but ignored:
${wrapWords(Object.keys(IGNORED_SETTINGS), 2)}
`;
}

const HELP_COLUMN = 30;

function describeSetting(name: string, { takes = '', help }: Pick<Setting<unknown>, 'takes' | 'help'>): string {
  const label = `  --${name} ${takes}`.trimEnd();
  const text = wrapWords(help.split(' '), HELP_COLUMN);
  return label.length < HELP_COLUMN ? label + text.slice(label.length) : `${label}\n${text}`;
}

/** All settings of `roster confd`, including those of confd itself: names, kinds and the text of `--help`. */

import { LOG_LEVELS } from '../../core/util/log-options.ts';

/** `texts` are separated by commas or repeated. `paths` can only be repeated, because a path may contain a comma. */
export type Kind = 'switch' | 'text' | 'texts' | 'paths';

export interface Option {
  flag: string;
  kind: Kind;
  /** Name in confd.toml, in lower case; undefined if the setting is not allowed there. */
  key: string | undefined;
  /** Placeholder for the value in --help. */
  takes: string;
  help: string;
  /** The value if the flag is the last word or another flag follows; undefined if it needs one. */
  alone?: string;
}

function option(flag: string, kind: Kind, takes: string, help: string, key: string | undefined = flag): Option {
  return { flag, kind, key, takes, help };
}

const SECTIONS: Readonly<Record<string, readonly Option[]>> = {
  Operation: [
    option('onetime', 'switch', '', 'render everything once and exit, with code 1 if anything failed'),
    option('watch', 'switch', '', 'watch the store for changes instead of polling it'),
    option('noop', 'switch', '', 'print the changes as a diff, without making them'),
    option('sync-only', 'switch', '', 'write files without check_cmd and reload_cmd'),
    option('keep-stage-file', 'switch', '', 'keep staged files', 'keepstagefile'),
    option('check-config', 'switch', '', 'check all resources and templates, and exit', undefined),
    option('stdout', 'switch', '', 'print the files instead of writing them, and exit', undefined),
    option('require', 'texts', 'KEY', 'with --onetime: wait until this key or one below it exists; repeatable'),
    option('timeout', 'text', 'DURATION', 'time limit of --onetime for the store and --require (default 10s)'),
    option('listen', 'text', 'ADDRESS', 'serve /health, /ready, /metrics and /status on host:port or a socket'),
    option(
      'allow-host',
      'texts',
      'NAME',
      'further name, or .DOMAIN, by which --listen is called; repeatable',
      'allow_host',
    ),
    {
      ...option(
        'publish',
        'text',
        'none|state|output',
        'publish the state of each template in the store, and its output (default none; alone: state)',
      ),
      alone: 'state',
    },
    option('node-name', 'text', 'NAME', 'name of this host in the published keys (default: host name)', 'node_name'),
    option('metrics-addr', 'text', 'ADDRESS', 'same as --listen', 'metrics_addr'),
    option(
      'interval',
      'text',
      'SECONDS',
      'interval for polling and for comparing all files (default 600; with --watch 60)',
    ),
    option('wait', 'text', 'MIN[:MAX]', 'time for collecting changes before a render (default 20ms:200ms)'),
    option('version', 'switch', '', 'print the version and exit', undefined),
  ],
  'Files and keys': [
    option('confdir', 'text', 'DIR', 'folder with conf.d/ and templates/ (default /etc/confd)'),
    option('config-file', 'text', 'FILE', 'settings file (default <confdir>/confd.toml)', undefined),
    option('prefix', 'text', 'PATH', 'key prefix, instead of the one in each resource'),
    option(
      'prefix-mode',
      'text',
      'replace|join',
      'replace the prefix of each resource (default), or put --prefix in front of it',
      'prefix_mode',
    ),
    option('log-level', 'text', 'LEVEL', `${LOG_LEVELS.join(', ')} (default info)`),
    option('log-format', 'text', 'json|console', 'format of the log (default json)', 'log_format'),
  ],
  'Key sources': [
    option(
      'backend',
      'texts',
      'NAME',
      'etcdv3 (default), etcd (the same), redis, file or env; the last of several wins',
    ),
    option(
      'node',
      'texts',
      'ADDRESS',
      'address of a server, repeatable (default 127.0.0.1:2379; redis 127.0.0.1:6379)',
      'nodes',
    ),
    option('endpoints', 'texts', 'LIST', 'same as --node, separated by commas', undefined),
    option('scheme', 'text', 'http|https', 'scheme for nodes without one'),
    option('srv-domain', 'text', 'DOMAIN', 'find the nodes in the SRV records of _BACKEND._tcp.DOMAIN', 'srv_domain'),
    option('srv-record', 'text', 'NAME', 'find the nodes in the SRV records of this name', 'srv_record'),
    option('file', 'paths', 'PATH', 'file or folder of values for --backend file, repeatable'),
    option('filter', 'text', 'GLOB', 'names of the files to read in such a folder (default *)'),
    option('separator', 'text', 'TEXT', 'separator in the keys of Redis (default /)'),
  ],
  Credentials: [
    option('username', 'text', 'NAME', 'user of the store'),
    option('password', 'text', 'TEXT', 'password; set CONFD_PASSWORD instead to hide it from the process list'),
    option('password-file', 'text', 'FILE', 'file with the password, read at each login', 'password_file'),
    option('auth-token', 'text', 'TOKEN', 'token of the store, instead of a login', 'auth_token'),
    option('client-cert', 'text', 'FILE', 'client certificate', 'client_cert'),
    option('client-key', 'text', 'FILE', 'key of the client certificate', 'client_key'),
    option('client-ca-keys', 'text', 'FILE', 'trusted CA certificates', 'client_cakeys'),
    option('client-insecure', 'switch', '', 'do not verify the certificate of the server', 'client_insecure'),
    option('secret-key-file', 'text', 'FILE', 'keys that open sealed values', 'secret_key_file'),
    option('basic-auth', 'switch', '', 'no effect: --username alone is enough', 'basic_auth'),
  ],
};

/**
 * Settings for backends that are not supported and for functions that confd has dropped. Accepted without effect, by
 * purpose.
 */
const FOREIGN: Readonly<Record<string, string>> = {
  'auth-type': 'vault',
  'app-id': 'vault',
  'user-id': 'vault',
  'role-id': 'vault',
  'secret-id': 'vault',
  path: 'vault',
  table: 'dynamodb',
  'secret-keyring': 'values encrypted with PGP, which are not supported',
};

/** Returns the purpose of a setting that has no effect here; undefined for all others. */
export function foreignPurpose(flag: string): string | undefined {
  return Object.hasOwn(FOREIGN, flag) ? FOREIGN[flag] : undefined;
}

export const OPTIONS: readonly Option[] = [
  ...Object.values(SECTIONS).flat(),
  ...Object.keys(FOREIGN).map((flag) => option(flag, 'text', 'TEXT', '', flag.replaceAll('-', '_'))),
];

/** Returns the text of `--help`. */
export function usage(): string {
  const sections = Object.entries(SECTIONS).map(([title, options]) => {
    const lines = options.map(({ flag, takes, help }) => `  --${`${flag} ${takes}`.padEnd(26)}${help}`);
    return `${title}:\n${lines.join('\n')}\n`;
  });
  return `usage: roster confd [flags]
       roster confd status --listen ADDRESS   show the status of a running renderer

Renders the templates of confd's conf.d/*.toml whenever their keys change.

${sections.join('\n')}
Flags can also be set as variables (CONFD_LOG_LEVEL) or in confd.toml.
Accepted for compatibility with confd, without effect: ${Object.keys(FOREIGN).join(' ')}.
`;
}

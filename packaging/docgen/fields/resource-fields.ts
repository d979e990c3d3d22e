/** Descriptions of the fields in the renderer's resource files. */
import { PROXY_NAMES } from '../../../confd/proxies/proxies.ts';
import { SharedSchema, Template } from '../../../confd/resources/resource-fields.ts';
import { formatDuration } from '../../../lib/flags/duration.ts';
import { SIGNAL_SCOPES } from '../../../lib/process/signal-routing.ts';
import { DEFAULT_POLICY } from '../../../model/rollouts/policy.ts';
import { type FieldDescriptions, type FieldTable, formatChoices } from './field.ts';

const { shape } = Template;

const reload: FieldDescriptions<Omit<typeof SharedSchema.shape, 'check_cmd' | 'check_cmd_timeout'>> = {
  reload_cmd: {
    type: 'command',
    description: `Runs after a file changes. Resources with the same command share one reload, even across resource
      files.`,
  },
  reload_url: {
    type: 'string',
    description: 'Reloads by sending a POST request to this HTTP or HTTPS URL, and expects a 2xx response.',
  },
  reload_pid_file: { type: 'string', description: 'Reloads by signaling the process whose PID is in this file.' },
  reload_container: { type: 'string', description: 'Reloads by signaling this container through `DOCKER_HOST`.' },
  exec_cmd: {
    type: 'command',
    description: `A program for the renderer to supervise. It starts once all of the resource's destination files
      exist, and is restarted if it exits. To reload, the renderer sends it \`reload_signal\`, or restarts it if no
      signal is set.`,
  },
  reload_signal: {
    type: 'string',
    fallback: '`"HUP"`, but none for `exec_cmd`',
    examples: ['HUP', 'USR1', 'USR2'],
    description: `The signal for \`reload_pid_file\`, \`reload_container\` or \`exec_cmd\`, with or without the \`SIG\`
      prefix.`,
  },
  reload_signal_scope: {
    type: formatChoices(SIGNAL_SCOPES),
    default: 'program',
    description: `The recipients of \`reload_signal\`: the program behind any wrapper scripts, only the command's own
      process, or its whole process group. Requires \`exec_cmd\` and \`reload_signal\`.`,
  },
  reload_cmd_timeout: {
    type: 'duration',
    default: '60s',
    description: 'Time limit for a reload, and for its confirmation.',
  },
  min_reload_interval: {
    type: 'duration',
    description: 'The minimum time between reloads. Reloads are delayed, never dropped.',
  },
  confirm_reload: {
    type: formatChoices(shape.confirm_reload.unwrap().options),
    description: `Fails the reload unless it is confirmed in time. \`"nginx"\` waits until new workers run and the
      previous workers stop accepting connections. \`"haproxy"\` waits until a new worker responds on
      \`haproxy_socket\`, or HAProxy accepts a runtime update. \`"status"\` trusts the result of \`reload_cmd\` or
      \`reload_url\`; use it if they wait for the reload.`,
  },
  nginx_pid_file: {
    type: 'string',
    default: '/run/nginx.pid',
    description: 'Locates nginx for `confirm_reload = "nginx"`. Valid only with `reload_cmd` or `reload_url`.',
  },
  stop_signal: {
    type: 'string',
    fallback: '`"TERM"`, or `"QUIT"` for nginx and php-fpm',
    examples: ['QUIT', 'INT'],
    description: 'The signal that stops or restarts `exec_cmd`.',
  },
  haproxy_socket: {
    type: 'string',
    description: `HAProxy's admin socket, through which the renderer applies server changes without a reload. Other
      changes use the reload method.`,
  },
  probe_cmd: {
    type: 'command',
    description: 'Runs repeatedly after a reload. The reload fails unless the probe succeeds in time.',
  },
  probe_cmd_timeout: { type: 'duration', default: '10s', description: 'Time limit for `probe_cmd` to succeed.' },
  rollback: {
    type: 'boolean',
    fallback: '`true`, if there is a reload method',
    description:
      'Restores the previous files after a failed reload, and reloads again. With `false`, a rejected file stays on disk, as it does with confd.',
  },
  max_parallel: {
    type: 'integer or percentage',
    fallback:
      '`"25%"` for a [program that the renderer restarts](renderer-rules.md#turns-by-default), otherwise no coordination',
    description: `Makes hosts update in turn, at most this many at a time, such as \`1\` or \`"25%"\`. \`"100%"\` turns
      coordination off. Requires a reload method and \`keys\` other than \`"/"\`. Rejected with \`for_each\` and with
      templates that call \`service\`, \`services\` or \`routes\`, or that list a node's instances.`,
  },
  min_available: {
    type: 'integer',
    fallback: '1, or 0 for a lone host',
    description: `A serving host takes its turn only while this many others are serving. Set it to the quorum of a clustered
      service. Requires \`max_parallel\`, or \`exec_cmd\` without a signal.`,
  },
  min_healthy: {
    type: 'duration',
    default: formatDuration(DEFAULT_POLICY.minHealthyMs),
    description:
      'How long a host must stay healthy after its reload before its turn ends. Requires `max_parallel`, or `exec_cmd` without a signal.',
  },
  rollout_group: {
    type: 'string',
    fallback: "The resource file's name, without `.toml`",
    description: `Names the set of hosts that take turns. The group belongs to the last entry in \`keys\`. Requires
      \`max_parallel\`, or \`exec_cmd\` without a signal.`,
  },
};

const checkTimeout = { type: 'duration', default: '30s', description: 'Time limit for `check_cmd`.' };

const template: FieldDescriptions<typeof shape> = {
  src: { type: 'string', description: 'The template file, relative to `templates/`.' },
  dest: {
    type: 'string',
    description: `The file to write. A relative path starts at the renderer's working directory. A symlink remains a
      symlink if it is owned by root or the renderer's user.`,
  },
  engine: {
    type: formatChoices(shape.engine.unwrap().options),
    fallback: "Detected from the template's name and content",
    description: 'The template language.',
  },
  left_delimiter: {
    type: 'string',
    fallback: '`{{`',
    description: `Opens an action, for a file that contains \`{{\` itself. Setting either delimiter selects Go
      templates, and also applies to included files. Cannot be combined with \`proxy\`.`,
  },
  right_delimiter: { type: 'string', fallback: '`}}`', description: 'Closes an action.' },
  keys: {
    type: 'list of strings',
    description: `The key paths that the template can read. The log and \`--check-config\` report reads outside these
      paths. \`service\` and \`services\` need no entry.`,
  },
  prefix: {
    type: 'string',
    description: 'Prepended to each path in `keys`. The template sees keys without the prefix.',
  },
  prefix_mode: {
    type: formatChoices(shape.prefix_mode.unwrap().options),
    fallback: '`--prefix-mode`',
    description: 'Whether the `--prefix` flag replaces `prefix` or is prepended to it.',
  },
  for_each: {
    type: 'string',
    description: `Generates one file for each key or directory directly under this path, up to 10,000. \`dest\` must
      contain \`{{name}}\`. The template receives the entry as \`.Key\` and \`.Value\`, or \`key\` and \`value\` in
      Handlebars. Deleting the entry deletes the file.`,
  },
  mode: {
    type: 'string or integer',
    fallback: 'The existing mode, or `"0644"`',
    description: 'The permission bits of the destination in octal, such as `"0600"`.',
  },
  owner: {
    type: 'string or integer',
    fallback: "The existing owner, or the renderer's user",
    description: 'The user who owns the destination, by name or ID. Names are looked up in `/etc/passwd`.',
  },
  group: {
    type: 'string or integer',
    fallback: "The existing group, or the renderer's group",
    description: 'The group of the destination, by name or ID. Names are looked up in `/etc/group`.',
  },
  uid: { type: 'integer', description: 'The owner by ID, as in confd. Cannot be combined with `owner`.' },
  gid: { type: 'integer', description: 'The group by ID, as in confd. Cannot be combined with `group`.' },
  proxy: {
    type: formatChoices(PROXY_NAMES),
    description: `Uses this proxy's built-in template while \`src\` does not exist, and applies the include files in
      \`routes.d/\` next to \`src\`. Written by \`roster init renderer --proxy\`.`,
  },
  proxy_http_port: { type: 'integer', default: 80, description: "The built-in template's port for plain HTTP." },
  proxy_https_port: { type: 'integer', default: 443, description: "The built-in template's port for HTTPS." },
  proxy_access_log: { type: 'boolean', default: true, description: 'Whether the built-in template logs requests.' },
  proxy_log_format: {
    type: 'string',
    default: 'default',
    description: "The format of the access log: the proxy's own (`default`), or `json`.",
  },
  proxy_old_worker_timeout: {
    type: 'duration',
    default: '24h',
    description: 'How long the built-in template lets connections outlive a reload, up to 24 days.',
  },
  proxy_trusted_proxies: {
    type: 'string',
    description:
      'The addresses and CIDR ranges whose forwarded headers the built-in template believes, separated by commas.',
  },
  proxy_protocol_from: {
    type: 'string',
    description:
      'The addresses and CIDR ranges whose PROXY headers the built-in template believes, separated by commas.',
  },
  proxy_https_redirect: {
    type: 'boolean',
    default: false,
    description: 'Whether the built-in template redirects plain HTTP once a host has a certificate.',
  },
  proxy_upstream_ca: {
    type: 'string',
    description: 'The absolute path of the CA certificates that verify the instances of `:https` routes, or `none`.',
  },
  proxy_max_timeout: { type: 'duration', default: '24h', description: "The limit on a route's `:timeout`." },
  counts_file: {
    type: 'string',
    description: `The file to which nginx or Caddy logs requests for [counting](traffic-rules.md#counting). With \`proxy\`, it
      replaces the default, and \`""\` turns counting off.`,
  },
  create_dest_dirs: { type: 'boolean', default: true, description: 'Creates missing destination directories.' },
  backup: {
    type: 'boolean or integer',
    default: false,
    description: `\`true\` keeps the previous version as \`<dest>.bak\`. A number up to 100 sets how many backups to
      keep (\`.bak.2\` and so on).`,
  },
  check_cmd: {
    type: 'command',
    description: 'Validates the staged file, `{{src}}`, before it replaces `{{dest}}`.',
  },
  check_cmd_timeout: checkTimeout,
  output_format: {
    type: 'string',
    examples: ['json', 'yaml', 'toml'],
    description: `Rejects output that is not valid \`"json"\`, \`"yaml"\` or \`"toml"\`. Any other format causes a
      warning and is not validated.`,
  },
  min_keys: {
    type: 'integer',
    default: 0,
    description: 'Skips the update unless every path in `keys` contains at least this many keys.',
  },
  max_shrink: {
    type: 'percentage',
    default: '100%',
    description: `Limits how much the file can shrink in one update, such as \`"50%"\`. With \`for_each\`, it also
      limits the share of files that one update can delete.`,
  },
  hold: {
    type: 'boolean',
    default: true,
    description: 'Whether the template sees held instances, whose registration has expired during an outage.',
  },
  ...reload,
};

const shared: FieldDescriptions<typeof SharedSchema.shape> = {
  check_cmd: {
    type: 'command',
    description: `Runs once all files are in place, so it cannot use \`{{src}}\` or \`{{dest}}\`. If it fails, the
      renderer restores the previous files without reloading, and retries with backoff.`,
  },
  check_cmd_timeout: checkTimeout,
  ...reload,
};

export const RELOAD_NAMES = Object.keys(reload);
export const TEMPLATE_TABLE: FieldTable = { scope: 'resource.template', shape, fields: template };
export const SHARED_TABLE: FieldTable = { scope: 'resource', shape: SharedSchema.shape, fields: shared };

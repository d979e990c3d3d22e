/** Resource file schema: fields, types and defaults. */
import { constants } from 'node:os';
import { z } from 'zod';
import { parseDuration } from '../../lib/flags/duration.ts';
import type { Command } from '../../lib/process/command.ts';
import { SIGNAL_SCOPES } from '../../lib/process/signal-routing.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { MIN_AVAILABLE_MAX, PARALLELISM_SYNTAX, parseParallelism } from '../../model/rollouts/policy.ts';
import {
  ACCESS_LOG_FORMATS,
  DEFAULT_PROXY_SETTINGS,
  PROXY_NAMES,
  UPSTREAM_CA,
  UPSTREAM_CA_SYNTAX,
} from '../proxies/common/settings.ts';
import { parseTrustedProxies } from '../proxies/common/trusted-proxies.ts';
import { lookupGid, lookupUid } from './owner.ts';

/** Maximum number of backups. */
const BACKUPS_MAX = 100;

/** Returns whether a command contains one of the placeholders, such as `{{dest}}` or `{{.dest}}`. */
export function hasPlaceholder(command: Command | undefined, ...names: ('src' | 'dest')[]): boolean {
  const placeholder = new RegExp(`\\{\\{\\s*\\.?(?:${names.join('|')})\\s*\\}\\}`);
  return [command ?? ''].flat().some((word) => placeholder.test(word));
}

/** As in confd, an empty string counts as absent. */
const command = z
  .union([z.string(), z.array(z.string()).min(1)])
  .transform((value) => (value === '' ? undefined : value));
/** Schema for a command that runs after the file has been replaced. */
const postWriteCommand = command.refine((value) => !hasPlaceholder(value, 'src'), {
  message:
    '{{src}} is only valid in check_cmd; use {{dest}}, because the staged file is already in place when this ' +
    'command runs',
});
const duration = z.union([z.string(), z.number()]).transform((value, context) => {
  const ms = parseDuration(value, 's');
  if (ms !== undefined && ms > 0) return ms;
  context.addIssue({ code: 'custom', message: 'must be a duration such as "30s" or a number of seconds' });
  return z.NEVER;
});
const trustedProxies = z.string().transform((value, context) => {
  const ranges = parseTrustedProxies(value);
  if (!(ranges instanceof InvalidRecord)) return ranges;
  context.addIssue({ code: 'custom', message: ranges.reason });
  return z.NEVER;
});
const mode = z.union([
  z.string().regex(/^((0o?)?[0-7]{3,4})?$/, 'must be octal, such as "0644"'),
  z.int().min(0).max(0o7777),
]);
const delimiter = z.string().regex(/^\S{1,16}$/, 'must be 1 to 16 characters without spaces, such as "[["');
const id = z.int().min(0);
const port = z.int().min(1).max(65_535);
/** Schema that resolves a user or group to its ID, with an error message in case it does not exist on this host. */
const account = (find: (name: string) => number | undefined, kind: string) =>
  z.union([z.string(), id]).transform((name): { id: number | undefined; missing: string } => ({
    id: typeof name === 'number' ? name : find(name),
    missing: `unknown ${kind} ${JSON.stringify(name)}`,
  }));
const percentage = z
  .string()
  .regex(/^(100|\d{1,2}(\.\d+)?)%$/, 'must be a percentage such as "50%"')
  .transform((text) => Number.parseFloat(text) / 100);
const backup = z
  .union([z.boolean().transform(Number), z.number()])
  .refine((count) => Number.isInteger(count) && count >= 0 && count <= BACKUPS_MAX, {
    message: `must be true, false or a number up to ${BACKUPS_MAX}`,
  });

const parallelism = z.union([z.string(), z.number()]).transform((value, context) => {
  const parsed = parseParallelism(value);
  if (parsed !== undefined) return parsed;
  context.addIssue({ code: 'custom', message: `must be ${PARALLELISM_SYNTAX}` });
  return z.NEVER;
});

const signal = z.string().transform((text, context) => {
  const name = `SIG${text.toUpperCase().replace(/^SIG/, '')}`;
  if (Object.hasOwn(constants.signals, name)) return name as NodeJS.Signals;
  context.addIssue({ code: 'custom', message: `unknown signal ${JSON.stringify(text)}` });
  return z.NEVER;
});

/**
 * Reload fields. Inside a `[template]`, they apply only to that template's files; at the top level, they apply to every
 * template in the resource file.
 */
const reloadFields = {
  reload_cmd: postWriteCommand.optional(),
  reload_cmd_timeout: duration.optional(),
  reload_url: z.url({ protocol: /^https?$/, error: 'must be an http or https URL' }).optional(),
  reload_pid_file: z.string().min(1).optional(),
  reload_container: z.string().min(1).optional(),
  exec_cmd: postWriteCommand.optional(),
  reload_signal: signal.optional(),
  reload_signal_scope: z.enum(SIGNAL_SCOPES).optional(),
  stop_signal: signal.optional(),
  haproxy_socket: z.string().min(1).optional(),
  confirm_reload: z.enum(['nginx', 'haproxy', 'status']).optional(),
  nginx_pid_file: z.string().min(1).optional(),
  min_reload_interval: duration.optional(),
  probe_cmd: postWriteCommand.optional(),
  probe_cmd_timeout: duration.optional(),
  rollback: z.boolean().optional(),
  max_parallel: parallelism.optional(),
  min_available: z.int().min(0).max(MIN_AVAILABLE_MAX).optional(),
  min_healthy: duration.optional(),
  rollout_group: z.string().min(1).optional(),
};
export const RELOAD_FIELDS = Object.keys(reloadFields);

export const Template = z.object({
  src: z.string().min(1),
  dest: z.string().min(1),
  engine: z.enum(['go', 'handlebars']).optional(),
  left_delimiter: delimiter.optional(),
  right_delimiter: delimiter.optional(),
  keys: z.array(z.string()).default([]),
  for_each: z.string().min(1).optional(),
  prefix: z.string().default(''),
  prefix_mode: z.enum(['replace', 'join']).optional(),
  mode: mode.optional(),
  uid: id.optional(),
  gid: id.optional(),
  owner: account(lookupUid, 'user').optional(),
  group: account(lookupGid, 'group').optional(),
  create_dest_dirs: z.boolean().default(true),
  backup: backup.default(0),
  min_keys: z.int().min(0).default(0),
  hold: z.boolean().default(true),
  max_shrink: percentage.optional(),
  check_cmd: command.optional(),
  check_cmd_timeout: duration.default(30_000),
  output_format: z.string().optional(),
  counts_file: z
    .string()
    .regex(
      /^(?:\/[\w./@+=,~ -]+|)$/,
      'must be empty, or an absolute path with only letters, digits, spaces and _./@+=,~-',
    )
    .optional(),
  proxy: z.enum(PROXY_NAMES).optional(),
  proxy_http_port: port.default(DEFAULT_PROXY_SETTINGS.httpPort),
  proxy_https_port: port.default(DEFAULT_PROXY_SETTINGS.httpsPort),
  proxy_access_log: z.boolean().default(DEFAULT_PROXY_SETTINGS.hasAccessLog),
  proxy_log_format: z.enum(ACCESS_LOG_FORMATS).default(DEFAULT_PROXY_SETTINGS.accessLogFormat),
  proxy_old_worker_timeout: duration.default(DEFAULT_PROXY_SETTINGS.oldWorkerTimeoutMs),
  proxy_trusted_proxies: trustedProxies.default([]),
  proxy_protocol_from: trustedProxies.default([]),
  proxy_https_redirect: z.boolean().default(DEFAULT_PROXY_SETTINGS.redirectsToHttps),
  proxy_upstream_ca: z.string().regex(UPSTREAM_CA, UPSTREAM_CA_SYNTAX).default(DEFAULT_PROXY_SETTINGS.upstreamCa),
  proxy_max_timeout: duration.default(DEFAULT_PROXY_SETTINGS.maxTimeoutMs),
  ...reloadFields,
});

/** Fields allowed at the top level of a resource file. */
export const SharedSchema = z.object({
  check_cmd: command
    .refine((value) => !hasPlaceholder(value, 'src', 'dest'), {
      message:
        "{{src}} and {{dest}} are only valid in a template's check_cmd; use the destination paths instead, because " +
        'the files are already in place when this check runs',
    })
    .optional(),
  check_cmd_timeout: duration.optional(),
  ...reloadFields,
});
export type SharedFields = z.infer<typeof SharedSchema>;

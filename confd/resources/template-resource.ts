/** Parses the resource files `conf.d/*.toml`. Every error names the file and the field. */
import { join, resolve } from 'node:path';
import type { z } from 'zod';
import { detectFormat, type Format } from '../../lib/formats/detect-format.ts';
import { FormatError } from '../../lib/formats/format-error.ts';
import { parseToml } from '../../lib/formats/toml.ts';
import type { Command } from '../../lib/process/command.ts';
import { textToByteString } from '../../lib/text/byte-text.ts';
import { listSelectedVariables } from '../keys/backends/environment.ts';
import { inScope, normalizePath, type PrefixMode, resolveEffectivePrefix } from '../keys/scope.ts';
import type { ProxyOptions, Standalone } from '../proxies/common/settings.ts';
import type { Confirmation, NginxLocation } from '../reload/confirmation.ts';
import { expandCommandPlaceholders } from '../reload/placeholders.ts';
import type { ReloadSteps } from '../reload/reload.ts';
import type { ReloadAction } from '../reload/reload-action.ts';
import type { EngineSetting } from '../templates/engine-choice.ts';
import { hasPlaceholder, RELOAD_FIELDS, type SharedFields, SharedSchema, Template } from './resource-fields.ts';
import { parseRolloutSettings, type RolloutSettings } from './rollout-fields.ts';

/** An invalid resource file. */
export class ResourceError extends Error {
  override name = 'ResourceError';
  readonly file: string;
  constructor(file: string, message: string) {
    super(`${file}: ${message}`);
    this.file = file;
  }
}

/** A `[template]` table with defaults applied and paths resolved. */
export interface TemplateResource {
  readonly file: string;
  /** Index of the template within its file. */
  readonly index: number;
  /** Template path, including its directory. */
  readonly src: string;
  /** Template language. If undefined, it is detected from the file's name or content. */
  readonly engine: EngineSetting | undefined;
  /** Absolute path of the target. With `forEach`, `{{name}}` is a placeholder for the name. */
  readonly dest: string;
  /** With for_each, the path under which each name gets its own file, as the template sees it. */
  readonly forEach: string | undefined;
  /** '' or `/a/b`. Removed from the keys that the template sees. */
  readonly prefix: string;
  /** The requested keys, including the prefix. */
  readonly scopes: readonly string[];
  /** Set for `--template`, which has no resource file. The template may read any key under the prefix. */
  readonly infersKeys?: boolean;
  /**
   * Keys of the environment variables that `keys` selects by name; see backends/environment.ts. Undefined if no keys
   * come from the environment.
   */
  readonly variables: readonly string[] | undefined;
  /** Permission bits. If undefined, an existing file keeps its mode and a new file gets 0644. */
  readonly mode: number | undefined;
  /** If undefined, an existing file keeps its owner where possible; otherwise the current user owns the file. */
  readonly uid: number | undefined;
  readonly gid: number | undefined;
  readonly createFolders: boolean;
  /** Number of backups to keep next to the target. */
  readonly backups: number;
  /** Minimum number of keys in each scope. With fewer, nothing is written. */
  readonly minKeys: number;
  /** Whether the template sees held instances. */
  readonly holds: boolean;
  /** Maximum fraction by which a file may shrink in one update. */
  readonly maxShrink: number;
  /** The output must be valid in this format. */
  readonly outputFormat: Format | undefined;
  readonly checkCommand: Command | undefined;
  readonly checkTimeoutMs: number;
  /** Where nginx or Caddy logs requests for counting. Empty turns off a built-in template's default. */
  readonly countsFile?: string | undefined;
  /** Set if the built-in template of this proxy applies while `src` does not exist. */
  readonly proxy?: ProxyOptions | undefined;
}

/** Templates that share reload steps: a single `[template]`, or all templates in a file with top-level fields. */
export interface Resource {
  /** Identifies the position in the file. Stable across re-reads. */
  readonly id: string;
  readonly file: string;
  readonly templates: readonly TemplateResource[];
  /** Whether the files are updated atomically. */
  readonly together: boolean;
  /** Runs before the reload, when all files are in place. If it fails, all of them are restored. */
  readonly checkCommand: Command | undefined;
  readonly checkTimeoutMs: number;
  readonly reload: ReloadSteps;
  /** Set if hosts may update the files in a rollout. */
  readonly rollout: RolloutSettings | undefined;
  /** One-sentence warnings about fields that have no effect. */
  readonly warnings: readonly string[];
}

/**
 * Returns the permission bits of `mode`. In TOML, a bare 644 is a decimal number, but users mean 0644. Decimal numbers
 * above 0777 are therefore read as octal digits, and smaller ones that look like a mode are rejected.
 */
function parseMode(text: string, value: string | number | undefined): number | undefined {
  if (value === undefined || value === '') return undefined;
  if (typeof value === 'string') return Number.parseInt(value.replace('o', ''), 8);
  const isDecimal = new RegExp(`^\\s*mode\\s*=\\s*${value}\\s*(?:#.*)?$`, 'im').test(text);
  if (!isDecimal) return value;
  const digits = String(value);
  if (value > 0o777 && !/^[0-7]{3,4}$/.test(digits)) {
    throw new Error(`mode: ${digits} is not an octal mode; use a quoted string such as "0644"`);
  }
  if (/^(?:400|440|444|500)$/.test(digits)) {
    throw new Error(`mode: ${digits} is a decimal number; use "0${digits}" for an octal mode`);
  }
  return value > 0o777 ? Number.parseInt(digits, 8) : value;
}

type Table = Readonly<Record<string, unknown>>;

/** Lowercases all field names, because confd treats them as case-insensitive. */
function lowercaseKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(lowercaseKeys);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name.toLowerCase(), lowercaseKeys(item)]));
}

function findUnknownFields(table: Table, known: object, where = ''): string[] {
  return Object.keys(table)
    .filter((name) => !Object.hasOwn(known, name))
    .map((name) => `${where}${name}: unknown field ignored`);
}

export interface ResourceSettings {
  /** Template directory. */
  templateDir: string;
  /** The global prefix; '' for none. */
  prefix: string;
  /** Default for resources without a prefix_mode. */
  prefixMode: PrefixMode;
  /** Set if nothing will be written. An unknown user or group is then only a warning. */
  preview?: boolean;
  /** Set if keys come from the environment. */
  environment?: NodeJS.ProcessEnv | undefined;
  /** Set for the resource of `roster confd --proxy`. */
  standalone?: Standalone;
}

/** Returns the reload method that the fields specify. Throws if they specify more than one. */
function parseReloadAction(fields: SharedFields): ReloadAction | undefined {
  const actions: Readonly<Record<string, ReloadAction | undefined>> = {
    reload_cmd: fields.reload_cmd ? { kind: 'command', command: fields.reload_cmd } : undefined,
    reload_url: fields.reload_url === undefined ? undefined : { kind: 'http', url: fields.reload_url },
    reload_pid_file:
      fields.reload_pid_file === undefined
        ? undefined
        : { kind: 'process', pidFile: fields.reload_pid_file, signal: fields.reload_signal ?? 'SIGHUP' },
    reload_container:
      fields.reload_container === undefined
        ? undefined
        : { kind: 'container', name: fields.reload_container, signal: fields.reload_signal ?? 'SIGHUP' },
    exec_cmd: fields.exec_cmd
      ? {
          kind: 'child',
          command: fields.exec_cmd,
          signal: fields.reload_signal,
          scope: fields.reload_signal_scope ?? 'program',
          ...(fields.stop_signal && { stopSignal: fields.stop_signal }),
        }
      : undefined,
  };
  const [first, second] = Object.keys(actions).filter((name) => actions[name] !== undefined);
  if (second !== undefined) throw new Error(`${second}: cannot be combined with ${first}; choose one reload method`);
  if (fields.reload_signal !== undefined && !/^(?:reload_pid_file|reload_container|exec_cmd)$/.test(first ?? '')) {
    throw new Error('reload_signal: requires reload_pid_file, reload_container or exec_cmd');
  }
  if (fields.reload_signal_scope !== undefined && (first !== 'exec_cmd' || fields.reload_signal === undefined)) {
    throw new Error('reload_signal_scope: requires exec_cmd and reload_signal');
  }
  if (fields.stop_signal !== undefined && first !== 'exec_cmd') throw new Error('stop_signal: requires exec_cmd');
  return first === undefined ? undefined : actions[first];
}

/** Returns undefined if the action does not identify a process. */
function locateNginx(action: ReloadAction): NginxLocation | undefined {
  if (action.kind === 'process') return { kind: 'pidFile', path: action.pidFile };
  if (action.kind === 'container') return { kind: 'container', name: action.name };
  return action.kind === 'child' ? { kind: 'child' } : undefined;
}

function parseConfirmation(fields: SharedFields, action: ReloadAction | undefined): Confirmation | undefined {
  const { confirm_reload: kind, nginx_pid_file: pidFile, haproxy_socket: socket } = fields;
  const location = action && locateNginx(action);
  if (pidFile !== undefined && (kind !== 'nginx' || location !== undefined)) {
    throw new Error('nginx_pid_file: requires confirm_reload = "nginx" with reload_cmd or reload_url');
  }
  if (kind === 'nginx') return { kind, location: location ?? { kind: 'pidFile', path: pidFile ?? '/run/nginx.pid' } };
  if (kind === 'haproxy') {
    if (socket === undefined) throw new Error('confirm_reload: "haproxy" requires haproxy_socket');
    return { kind, socket };
  }
  if (kind === 'status' && action?.kind !== 'command' && action?.kind !== 'http') {
    throw new Error('confirm_reload: "status" requires reload_cmd or reload_url, because a signal has no result');
  }
  return kind && { kind };
}

function parseReloadSteps(fields: SharedFields): ReloadSteps {
  const action = parseReloadAction(fields);
  for (const name of ['probe_cmd', 'rollback', 'haproxy_socket', 'confirm_reload'] as const) {
    if (fields[name] && action === undefined) throw new Error(`${name}: requires a reload method, such as reload_cmd`);
  }
  return {
    action,
    haproxySocket: fields.haproxy_socket,
    confirmation: parseConfirmation(fields, action),
    timeoutMs: fields.reload_cmd_timeout ?? 60_000,
    minIntervalMs: fields.min_reload_interval ?? 0,
    probeCommand: fields.probe_cmd,
    probeTimeoutMs: fields.probe_cmd_timeout ?? 10_000,
    rollback: fields.rollback ?? action !== undefined,
  };
}

/** Parser for a single resource file. */
class ResourceFile {
  readonly #file: string;
  readonly #text: string;
  readonly #settings: ResourceSettings;
  readonly #warnings: string[] = [];

  constructor(file: string, text: string, settings: ResourceSettings) {
    this.#file = file;
    this.#text = text;
    this.#settings = settings;
  }

  read(table = this.#parse()): Resource[] {
    const { template, ...above } = table;
    if (template === undefined) throw this.#createError('the file has no [template] table');
    const list = Array.isArray(template) ? (template as unknown[]) : [template];
    const formatLocation = (index: number) => (Array.isArray(template) ? `template ${index + 1}.` : 'template.');
    const shared = this.#validate(SharedSchema, above, '');
    const templates = list.map((item, index) => this.#validate(Template, item, formatLocation(index)));
    const warnings = this.#warnings;
    warnings.push(...findUnknownFields(above, SharedSchema.shape));
    list.forEach((item, index) => {
      warnings.push(...findUnknownFields(item as Table, Template.shape, formatLocation(index)));
    });
    const together = Object.keys(above).some((name) => Object.hasOwn(SharedSchema.shape, name));
    if (!together) {
      return templates.map((own, index) =>
        this.#withLocation(formatLocation(index), () => {
          const resource = this.#parseTemplate(own, index);
          return {
            id: `${this.#file}#${index}`,
            file: this.#file,
            templates: [resource],
            together: false,
            checkCommand: undefined,
            checkTimeoutMs: 0,
            reload: this.#parseReload(own, [resource]),
            rollout: parseRolloutSettings(own, [resource], warnings),
            warnings: index === 0 ? warnings : [],
          };
        }),
      );
    }
    templates.forEach((own, index) => {
      const field = RELOAD_FIELDS.find((name) => (own as Table)[name] !== undefined);
      if (field !== undefined) {
        throw this.#createError(
          `${formatLocation(index)}${field}: this field applies to all templates in the file; move it above the first template`,
        );
      }
    });
    const resources = templates.map((own, index) =>
      this.#withLocation(formatLocation(index), () => this.#parseTemplate(own, index)),
    );
    return [
      {
        id: `${this.#file}#all`,
        file: this.#file,
        templates: resources,
        together,
        checkCommand: shared.check_cmd,
        checkTimeoutMs: shared.check_cmd_timeout ?? 30_000,
        reload: this.#withLocation('', () => this.#parseReload(shared, resources)),
        rollout: this.#withLocation('', () => parseRolloutSettings(shared, resources, warnings)),
        warnings,
      },
    ];
  }

  #parse(): Table {
    try {
      return lowercaseKeys(parseToml(this.#text)) as Table;
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
      throw this.#createError(`line ${error.line}: ${error.reason}`);
    }
  }

  #createError(message: string): ResourceError {
    return new ResourceError(this.#file, message);
  }

  /** Prefixes any error thrown by `run` with the file and table. */
  #withLocation<T>(location: string, run: () => T): T {
    try {
      return run();
    } catch (error) {
      throw this.#createError(`${location}${(error as Error).message}`);
    }
  }

  #validate<T extends z.ZodType>(schema: T, table: unknown, location: string): z.output<T> {
    const parsed = schema.safeParse(table);
    if (parsed.success) return parsed.data;
    const [issue] = parsed.error.issues;
    const field = `${location}${issue!.path.join('.')}`.replace(/\.$/, '');
    throw this.#createError(field === '' ? issue!.message : `${field}: ${issue!.message}`);
  }

  /** `templates` are the templates whose files share the reload. */
  #parseReload(fields: SharedFields, templates: readonly TemplateResource[]): ReloadSteps {
    const steps = parseReloadSteps(fields);
    const [{ dest, forEach }, ...others] = templates as [TemplateResource, ...TemplateResource[]];
    if (others.length === 0 && forEach === undefined) {
      return { ...steps, probeCommand: steps.probeCommand && expandCommandPlaceholders(steps.probeCommand, { dest }) };
    }
    for (const name of ['reload_cmd', 'exec_cmd', 'probe_cmd'] as const) {
      if (!hasPlaceholder(fields[name], 'dest')) continue;
      throw new Error(`${name}: {{dest}} cannot be used in a command that runs once for multiple files`);
    }
    return steps;
  }

  #resolveAccount(field: 'owner' | 'group', account: z.output<typeof Template>['owner']): number | undefined {
    if (account === undefined || account.id !== undefined) return account?.id;
    if (!this.#settings.preview) throw new Error(`${field}: ${account.missing}`);
    this.#warnings.push(`${field}: ${account.missing} on this host`);
    return undefined;
  }

  #parseOutputFormat(name: string | undefined): Format | undefined {
    if (name === undefined) return undefined;
    const format = detectFormat(`.${name}`);
    if (format === undefined)
      this.#warnings.push(`output_format: ${name} is not validated; only json, yaml and toml are supported`);
    return format;
  }

  #parseTemplate(fields: z.output<typeof Template>, index: number): TemplateResource {
    if (fields.uid !== undefined && fields.owner !== undefined) throw new Error('owner: cannot be combined with uid');
    if (fields.gid !== undefined && fields.group !== undefined) throw new Error('group: cannot be combined with gid');
    if (fields.for_each !== undefined && !NAME_PLACEHOLDER.test(fields.dest)) {
      throw new Error('dest: must contain {{name}} when for_each is set, so that each file has a unique path');
    }
    const { templateDir, environment } = this.#settings;
    const prefix = resolveEffectivePrefix(
      this.#settings.prefix,
      fields.prefix,
      fields.prefix_mode ?? this.#settings.prefixMode,
    );
    const keys = fields.for_each === undefined ? fields.keys : [...fields.keys, fields.for_each];
    const scopes = [...new Set(keys.map((key) => normalizePath(`${prefix}/${key}`)))];
    return {
      file: this.#file,
      index,
      src: join(templateDir, fields.src),
      engine: parseEngine(fields),
      dest: resolve(fields.dest),
      forEach: fields.for_each === undefined ? undefined : normalizePath(fields.for_each),
      prefix,
      scopes,
      variables: environment && listSelectedVariables(environment, scopes),
      mode: parseMode(this.#text, fields.mode),
      uid: fields.uid ?? this.#resolveAccount('owner', fields.owner),
      gid: fields.gid ?? this.#resolveAccount('group', fields.group),
      createFolders: fields.create_dest_dirs,
      backups: fields.backup,
      minKeys: fields.min_keys,
      holds: fields.hold,
      maxShrink: fields.max_shrink ?? 1,
      outputFormat: this.#parseOutputFormat(fields.output_format),
      checkCommand: fields.check_cmd,
      checkTimeoutMs: fields.check_cmd_timeout,
      countsFile: fields.counts_file,
      proxy: fields.proxy && {
        name: fields.proxy,
        httpPort: fields.proxy_http_port,
        httpsPort: fields.proxy_https_port,
        hasAccessLog: fields.proxy_access_log,
        accessLogFormat: fields.proxy_log_format,
        oldWorkerTimeoutMs: fields.proxy_old_worker_timeout,
        trustedProxies: fields.proxy_trusted_proxies,
        proxyProtocolPeers: fields.proxy_protocol_from,
        redirectsToHttps: fields.proxy_https_redirect,
        upstreamCa: fields.proxy_upstream_ca,
        maxTimeoutMs: fields.proxy_max_timeout,
        socket: fields.haproxy_socket,
        standalone: this.#settings.standalone,
      },
    };
  }
}

function parseEngine(fields: z.output<typeof Template>): EngineSetting | undefined {
  const { engine, proxy, left_delimiter: left, right_delimiter: right } = fields;
  if (left === undefined && right === undefined) return engine;
  const field = left === undefined ? 'right_delimiter' : 'left_delimiter';
  if (engine === 'handlebars') throw new Error(`${field}: only Go templates have custom delimiters`);
  if (proxy !== undefined) throw new Error(`${field}: cannot be combined with proxy`);
  return { left: textToByteString(left ?? '{{'), right: textToByteString(right ?? '}}') };
}

const NAME_PLACEHOLDER = /\{\{\s*\.?name\s*\}\}/;

/** Returns the target path for one `for_each` name. */
export function expandDest(pattern: string, name: string): string {
  return pattern.replace(new RegExp(NAME_PLACEHOLDER, 'g'), () => name);
}

/** Returns the scopes of everything that the template may read. */
export function listReadableScopes({ prefix, scopes, variables = [], infersKeys }: TemplateResource): string[] {
  if (infersKeys) return [prefix];
  return [...scopes, ...variables.filter((key) => !scopes.some((scope) => inScope(scope, key)))];
}

/** Returns the directory that contains all of a pattern's targets. */
export function findBaseDirectory(pattern: string): string {
  const fixed = pattern.slice(0, pattern.search(NAME_PLACEHOLDER));
  return fixed.slice(0, fixed.lastIndexOf('/')) || '/';
}

/** Like {@link parseResources}, for fields that do not come from a file. `name` identifies them in errors. */
export function parseResourceTable(name: string, table: Table, settings: ResourceSettings): Resource[] {
  return new ResourceFile(name, '', settings).read(table);
}

/** Parses the text of a resource file. Throws {@link ResourceError}. */
export function parseResources(file: string, text: string, settings: ResourceSettings): Resource[] {
  return new ResourceFile(file, text, settings).read();
}

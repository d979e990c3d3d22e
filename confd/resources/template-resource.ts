/** Parses the resource files `conf.d/*.toml`. Every error names the file and the field. */
import { join, resolve } from 'node:path';
import type { z } from 'zod';
import { FormatError } from '../../lib/formats/format-error.ts';
import { type Format, formatOf } from '../../lib/formats/format-of.ts';
import { parseToml } from '../../lib/formats/toml.ts';
import type { Command } from '../../lib/process/command.ts';
import { selectedVariables } from '../keys/backends/environment.ts';
import { effectivePrefix, inScope, normalPath, type PrefixMode } from '../keys/scope.ts';
import type { Confirmation, NginxLocation } from '../reload/confirmation.ts';
import { fillCommand } from '../reload/placeholders.ts';
import type { ReloadSteps } from '../reload/reload.ts';
import type { ReloadAction } from '../reload/reload-action.ts';
import type { Engine } from '../templates/engine-choice.ts';
import { hasPlaceholder, RELOAD_FIELDS, Shared, type SharedFields, Template } from './resource-fields.ts';
import { type RolloutSettings, readRollout } from './rollout-fields.ts';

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
  readonly engine: Engine | undefined;
  /** Absolute path of the target. With `forEach`, `{{name}}` is a placeholder for the name. */
  readonly dest: string;
  /** With for_each, the path under which each name gets its own file, as the template sees it. */
  readonly forEach: string | undefined;
  /** '' or `/a/b`. Removed from the keys that the template sees. */
  readonly prefix: string;
  /** The requested keys, including the prefix. */
  readonly scopes: readonly string[];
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
  /** Set if hosts update the files in a rollout. */
  readonly rollout: RolloutSettings | undefined;
  /** One-sentence warnings about fields that have no effect. */
  readonly warnings: readonly string[];
}

/**
 * Returns the permission bits of `mode`. In TOML, a bare 644 is a decimal number, but users mean 0644. Decimal numbers
 * above 0777 are therefore read as octal digits, and smaller ones that look like a mode are rejected.
 */
function modeBits(text: string, value: string | number | undefined): number | undefined {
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
function lowerNames(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(lowerNames);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name.toLowerCase(), lowerNames(item)]));
}

function unknownFields(table: Table, known: object, where = ''): string[] {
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
}

/** Returns the reload method that the fields specify. Throws if they specify more than one. */
function reloadAction(own: SharedFields): ReloadAction | undefined {
  const actions: Readonly<Record<string, ReloadAction | undefined>> = {
    reload_cmd: own.reload_cmd ? { kind: 'command', command: own.reload_cmd } : undefined,
    reload_url: own.reload_url === undefined ? undefined : { kind: 'http', url: own.reload_url },
    reload_pid_file:
      own.reload_pid_file === undefined
        ? undefined
        : { kind: 'process', pidFile: own.reload_pid_file, signal: own.reload_signal ?? 'SIGHUP' },
    reload_container:
      own.reload_container === undefined
        ? undefined
        : { kind: 'container', name: own.reload_container, signal: own.reload_signal ?? 'SIGHUP' },
    exec_cmd: own.exec_cmd
      ? { kind: 'child', command: own.exec_cmd, signal: own.reload_signal, scope: own.reload_signal_scope ?? 'program' }
      : undefined,
  };
  const [first, second] = Object.keys(actions).filter((name) => actions[name] !== undefined);
  if (second !== undefined) throw new Error(`${second}: cannot be combined with ${first}; choose one reload method`);
  if (own.reload_signal !== undefined && !/^(?:reload_pid_file|reload_container|exec_cmd)$/.test(first ?? '')) {
    throw new Error('reload_signal: requires reload_pid_file, reload_container or exec_cmd');
  }
  if (own.reload_signal_scope !== undefined && (first !== 'exec_cmd' || own.reload_signal === undefined)) {
    throw new Error('reload_signal_scope: requires exec_cmd and reload_signal');
  }
  return first === undefined ? undefined : actions[first];
}

/** Returns undefined if the action does not identify a process. */
function nginxLocation(action: ReloadAction): NginxLocation | undefined {
  if (action.kind === 'process') return { kind: 'pidFile', path: action.pidFile };
  if (action.kind === 'container') return { kind: 'container', name: action.name };
  return action.kind === 'child' ? { kind: 'child' } : undefined;
}

function confirmation(own: SharedFields, action: ReloadAction | undefined): Confirmation | undefined {
  const { confirm_reload: kind, nginx_pid_file: pidFile, haproxy_socket: socket } = own;
  const location = action && nginxLocation(action);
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

function reloadSteps(own: SharedFields): ReloadSteps {
  const action = reloadAction(own);
  for (const name of ['probe_cmd', 'rollback', 'haproxy_socket', 'confirm_reload'] as const) {
    if (own[name] && action === undefined) throw new Error(`${name}: requires a reload method, such as reload_cmd`);
  }
  return {
    action,
    haproxySocket: own.haproxy_socket,
    confirmation: confirmation(own, action),
    timeoutMs: own.reload_cmd_timeout ?? 60_000,
    minIntervalMs: own.min_reload_interval ?? 0,
    probeCommand: own.probe_cmd,
    probeTimeoutMs: own.probe_cmd_timeout ?? 10_000,
    rollback: own.rollback ?? false,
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

  read(): Resource[] {
    const table = this.#parse();
    const { template, ...above } = table;
    if (template === undefined) throw this.#error('the file has no [template] table');
    const list = Array.isArray(template) ? (template as unknown[]) : [template];
    const place = (index: number) => (Array.isArray(template) ? `template ${index + 1}.` : 'template.');
    const shared = this.#checked(Shared, above, '');
    const templates = list.map((item, index) => this.#checked(Template, item, place(index)));
    const warnings = this.#warnings;
    warnings.push(...unknownFields(above, Shared.shape));
    list.forEach((item, index) => {
      warnings.push(...unknownFields(item as Table, Template.shape, place(index)));
    });
    const together = Object.keys(above).some((name) => Object.hasOwn(Shared.shape, name));
    if (!together) {
      return templates.map((own, index) =>
        this.#at(place(index), () => {
          const resource = this.#template(own, index);
          return {
            id: `${this.#file}#${index}`,
            file: this.#file,
            templates: [resource],
            together: false,
            checkCommand: undefined,
            checkTimeoutMs: 0,
            reload: this.#reloadOf(own, [resource]),
            rollout: readRollout(own, [resource], warnings),
            warnings: index === 0 ? warnings : [],
          };
        }),
      );
    }
    templates.forEach((own, index) => {
      const field = RELOAD_FIELDS.find((name) => (own as Table)[name] !== undefined);
      if (field !== undefined) {
        throw this.#error(
          `${place(index)}${field}: this field applies to all templates in the file; move it above the first template`,
        );
      }
    });
    const resources = templates.map((own, index) => this.#at(place(index), () => this.#template(own, index)));
    return [
      {
        id: `${this.#file}#all`,
        file: this.#file,
        templates: resources,
        together,
        checkCommand: shared.check_cmd,
        checkTimeoutMs: shared.check_cmd_timeout ?? 30_000,
        reload: this.#at('', () => this.#reloadOf(shared, resources)),
        rollout: this.#at('', () => readRollout(shared, resources, warnings)),
        warnings,
      },
    ];
  }

  #parse(): Table {
    try {
      return lowerNames(parseToml(this.#text)) as Table;
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
      throw this.#error(`line ${error.line}: ${error.reason}`);
    }
  }

  #error(message: string): ResourceError {
    return new ResourceError(this.#file, message);
  }

  /** Prefixes any error thrown by `run` with the file and table. */
  #at<T>(place: string, run: () => T): T {
    try {
      return run();
    } catch (error) {
      throw this.#error(`${place}${(error as Error).message}`);
    }
  }

  #checked<T extends z.ZodType>(schema: T, table: unknown, place: string): z.output<T> {
    const parsed = schema.safeParse(table);
    if (parsed.success) return parsed.data;
    const [issue] = parsed.error.issues;
    const field = `${place}${issue!.path.join('.')}`.replace(/\.$/, '');
    throw this.#error(field === '' ? issue!.message : `${field}: ${issue!.message}`);
  }

  /** `templates` are the templates whose files share the reload. */
  #reloadOf(own: SharedFields, templates: readonly TemplateResource[]): ReloadSteps {
    const steps = reloadSteps(own);
    const [{ dest, forEach }, ...others] = templates as [TemplateResource, ...TemplateResource[]];
    if (others.length === 0 && forEach === undefined) {
      return { ...steps, probeCommand: steps.probeCommand && fillCommand(steps.probeCommand, { dest }) };
    }
    for (const name of ['reload_cmd', 'exec_cmd', 'probe_cmd'] as const) {
      if (!hasPlaceholder(own[name], 'dest')) continue;
      throw new Error(`${name}: {{dest}} cannot be used in a command that runs once for multiple files`);
    }
    return steps;
  }

  #account(field: 'owner' | 'group', account: z.output<typeof Template>['owner']): number | undefined {
    if (account === undefined || account.id !== undefined) return account?.id;
    if (!this.#settings.preview) throw new Error(`${field}: ${account.missing}`);
    this.#warnings.push(`${field}: ${account.missing} on this host`);
    return undefined;
  }

  #outputFormat(name: string | undefined): Format | undefined {
    if (name === undefined) return undefined;
    const format = formatOf(`.${name}`);
    if (format === undefined)
      this.#warnings.push(`output_format: ${name} is not validated; only json, yaml and toml are supported`);
    return format;
  }

  #template(own: z.output<typeof Template>, index: number): TemplateResource {
    if (own.uid !== undefined && own.owner !== undefined) throw new Error('owner: cannot be combined with uid');
    if (own.gid !== undefined && own.group !== undefined) throw new Error('group: cannot be combined with gid');
    if (own.for_each !== undefined && !NAME_PLACE.test(own.dest)) {
      throw new Error('dest: must contain {{name}} when for_each is set, so that each file has a unique path');
    }
    const { templateDir, environment } = this.#settings;
    const prefix = effectivePrefix(this.#settings.prefix, own.prefix, own.prefix_mode ?? this.#settings.prefixMode);
    const keys = own.for_each === undefined ? own.keys : [...own.keys, own.for_each];
    const scopes = [...new Set(keys.map((key) => normalPath(`${prefix}/${key}`)))];
    return {
      file: this.#file,
      index,
      src: join(templateDir, own.src),
      engine: own.engine,
      dest: resolve(own.dest),
      forEach: own.for_each === undefined ? undefined : normalPath(own.for_each),
      prefix,
      scopes,
      variables: environment && selectedVariables(environment, scopes),
      mode: modeBits(this.#text, own.mode),
      uid: own.uid ?? this.#account('owner', own.owner),
      gid: own.gid ?? this.#account('group', own.group),
      createFolders: own.create_dest_dirs,
      backups: own.backup,
      minKeys: own.min_keys,
      holds: own.hold,
      maxShrink: own.max_shrink ?? 1,
      outputFormat: this.#outputFormat(own.output_format),
      checkCommand: own.check_cmd,
      checkTimeoutMs: own.check_cmd_timeout,
    };
  }
}

const NAME_PLACE = /\{\{\s*\.?name\s*\}\}/;

/** Returns the target path for one `for_each` name. */
export function destOf(pattern: string, name: string): string {
  return pattern.replace(new RegExp(NAME_PLACE, 'g'), () => name);
}

/** Returns the scopes of everything that the template may read. */
export function readableScopes({ scopes, variables = [] }: TemplateResource): string[] {
  return [...scopes, ...variables.filter((key) => !scopes.some((scope) => inScope(scope, key)))];
}

/** Returns the directory that contains all of a pattern's targets. */
export function folderOf(pattern: string): string {
  const fixed = pattern.slice(0, pattern.search(NAME_PLACE));
  return fixed.slice(0, fixed.lastIndexOf('/')) || '/';
}

/** Parses the text of a resource file. Throws {@link ResourceError}. */
export function parseResources(file: string, text: string, settings: ResourceSettings): Resource[] {
  return new ResourceFile(file, text, settings).read();
}

/**
 * The per-template status that `roster confd` writes to the store. The console reads it, so this file must
 * not use Node.js APIs.
 */

import { isObject, isOptionalString, isRecordOf, isString, isStringList, parseObjectOrEmpty } from './json.ts';
import { parseReleaseReport, type Rejection } from './release-report.ts';
import { isRoutingReport, type RoutingReport } from './routing-report.ts';

/** Prefix of the published keys. Templates never see them. */
export const PUBLISHED_PREFIX = '/_roster/renderers/';

/** Limit on the published output of one template, in bytes. */
export const OUTPUT_BYTES_MAX = 64 * 1024;

/** Limit on the entries of `reads`. */
export const PUBLISHED_READS_MAX = 100;

/** Limit on the entries of `services`. */
export const PUBLISHED_SERVICES_MAX = 256;

/** Limit on the held instances listed per service. */
export const PUBLISHED_HELD_MAX = 16;

/** Limit on the drained instances in one report. */
export const PUBLISHED_DRAINED_MAX = 1_000;

/** An instance that is drained or in maintenance, and that the file no longer lists. */
export interface RemovedInstance {
  readonly id: string;
  readonly ip: string;
  readonly port: number;
  /** The TCP connections from the renderer's host to the instance. Omitted while the proxy may still open new ones. */
  readonly connections?: number | undefined;
}

/** The instances of one service that a file was last written and reloaded with. Interpreted by fleet/rendered.ts. */
export interface AppliedList {
  /** The digest of the records in each layout that the template reads. Empty if no list has been applied yet. */
  readonly address?: string | undefined;
  readonly json?: string | undefined;
  /** The IDs of held instances, which the digests do not cover. */
  readonly held?: readonly string[] | undefined;
  readonly heldTruncated?: true | undefined;
  /**
   * The IDs of unhealthy or drained instances that `service` returned on request. Subject to the same limit as `held`.
   */
  readonly unusable?: readonly string[] | undefined;
  /** The IDs of new instances that the routes do not include yet. The digests omit them. Limited like `held`. */
  readonly delayed?: readonly string[] | undefined;
  /** Omitted if there is none, or if the renderer cannot count connections. */
  readonly drained?: readonly RemovedInstance[] | undefined;
}

/** The JSON value of one key. Times are in ISO 8601. Undefined fields are omitted. */
export interface PublishedTemplate {
  /**
   * Name of the resource file under `conf.d`. Additional templates in the same file get the suffixes `#2`, `#3` and so
   * on.
   */
  readonly resource: string;
  /** Template path. Omitted if the resource file is invalid. */
  readonly template?: string | undefined;
  /** Destination path. With `for_each`, `{{name}}` is a placeholder. Omitted if the resource file is invalid. */
  readonly dest?: string | undefined;
  /** Omitted until the template has been read. */
  readonly engine?: 'go' | 'handlebars' | undefined;
  /** The keys and prefixes that the template can read. */
  readonly prefixes: readonly string[];
  /**
   * The keys and directories (with a trailing slash) that the template has read. Many keys in one directory are
   * reported as just the directory. Omitted until the first render, and if a path may have been derived from a secret.
   */
  readonly reads?: readonly string[] | undefined;
  /** The services that the template uses, by name. Omitted until the first render. */
  readonly services?: Readonly<Record<string, AppliedList>> | undefined;
  /** Set if the template lists all services. Represents the services that had no instances. */
  readonly otherServices?: AppliedList | undefined;
  /** Set if `services` contains only the most recently changed services. */
  readonly servicesTruncated?: true | undefined;
  /** Set if the template uses `routes`. */
  readonly routing?: RoutingReport | undefined;
  /** `waiting` means that the first render, a check or the reload is still pending. */
  readonly state: 'ok' | 'waiting' | 'failed';
  /** Store revision at which the output last changed. */
  readonly revision?: number | undefined;
  /** The failed step with its message, such as `check: nginx -t: exit status 1`. */
  readonly error?: string | undefined;
  /** When the state became `failed`. */
  readonly failedAt?: string | undefined;
  /**
   * Time of the next retry after a failure. Omitted once retries have been failing for a minute, although they
   * continue.
   */
  readonly nextRetry?: string | undefined;
  /** When the output last changed. */
  readonly renderedAt?: string | undefined;
  /** When the file on disk last changed, even if that was before the renderer started. */
  readonly writtenAt?: string | undefined;
  /** When `check_cmd` last ran. */
  readonly checkedAt?: string | undefined;
  /** The action that makes the service load a new file, such as `systemctl reload nginx`. */
  readonly reload?: string | undefined;
  /** With `reload`: whether the service was confirmed to be using the most recently loaded file. */
  readonly reloadConfirmed?: boolean | undefined;
  /** Set if the renderer notices a failed reload: through a confirmation, a probe, or the exit of a restarted child. */
  readonly verifiesReloads?: boolean | undefined;
  /** When the service was last reloaded for this template. */
  readonly reloadedAt?: string | undefined;
  /** Number of reloads since the renderer read the resource. */
  readonly reloads: number;
  /** How the destination file compares with the output. Omitted until they have been compared. */
  readonly onDisk?: 'same' | 'differs' | 'missing' | undefined;
  /**
   * The rendered output, only with `--publish output`. With `for_each`, each file is preceded by a line with its path.
   */
  readonly output?: string | undefined;
  /** Set if `output` was truncated. */
  readonly outputTruncated?: true | undefined;
  /** With `output`: the content on disk if it differs, in the same format. */
  readonly current?: string | undefined;
  /** Set if `current` was truncated. */
  readonly currentTruncated?: true | undefined;
  /** The release that the files reflect, by configuration prefix. Omitted if no configuration has releases. */
  readonly runs?: Readonly<Record<string, number>>;
  /** Releases that the files should reflect, but for which the template, a check or the reload failed. */
  readonly refuses?: Readonly<Record<string, Rejection>>;
  /** The prefixes whose canaries the template runs without a change in its resource's files. */
  readonly unchanged?: readonly string[];
}

const STATES: readonly unknown[] = ['ok', 'waiting', 'failed'];
const ON_DISK_STATES: readonly unknown[] = [undefined, 'same', 'differs', 'missing'];
const STRING_FIELDS = [
  'resource',
  'template',
  'dest',
  'engine',
  'error',
  'failedAt',
  'nextRetry',
  'renderedAt',
  'writtenAt',
  'checkedAt',
  'reload',
  'reloadedAt',
  'output',
  'current',
] satisfies (keyof PublishedTemplate)[];

const isRemovedInstance = (value: unknown): boolean =>
  isObject(value) && isString(value.id) && typeof (value.connections ?? 0) === 'number';

export const isAppliedList = (value: unknown): boolean =>
  isObject(value) &&
  [value.address, value.json].every(isOptionalString) &&
  [value.held, value.unusable, value.delayed].every((ids) => ids === undefined || isStringList(ids)) &&
  (value.drained === undefined || (Array.isArray(value.drained) && value.drained.every(isRemovedInstance)));

/** Returns undefined if `text` is not a valid record. */
export function parsePublishedTemplate(text: string): PublishedTemplate | undefined {
  const fields = parseObjectOrEmpty(text);
  const { state, onDisk, prefixes, reads = [], reloads, revision = 0, runs = {}, refuses = {} } = fields;
  const { services = {}, otherServices = {}, reloadConfirmed = false } = fields;
  const isValid =
    STATES.includes(state) &&
    ON_DISK_STATES.includes(onDisk) &&
    [prefixes, reads].every(isStringList) &&
    [reloads, revision].every((value) => typeof value === 'number') &&
    STRING_FIELDS.every((name) => isOptionalString(fields[name])) &&
    isRecordOf(services, isAppliedList) &&
    typeof reloadConfirmed === 'boolean' &&
    isAppliedList(otherServices) &&
    (fields.routing === undefined || isRoutingReport(fields.routing)) &&
    parseReleaseReport(runs, refuses) !== undefined;
  return isValid ? (fields as unknown as PublishedTemplate) : undefined;
}

/** Returns undefined if the file needs no reload. */
export function isReloadConfirmed({ reload, reloadConfirmed }: PublishedTemplate): boolean | undefined {
  return reload === undefined ? undefined : reloadConfirmed === true;
}

/** Returns the node of the renderer that published `key`. */
export function parsePublisherNode(key: string): string {
  const [node = ''] = key.slice(PUBLISHED_PREFIX.length).split('/');
  return decodeName(node);
}

/** Reverses `encodeURIComponent`. Returns malformed input unchanged. */
export function decodeName(name: string): string {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
}

/** Returns the key for one template. `node` is the renderer's hostname, and `renderer` distinguishes its renderers. */
export function formatPublishedKey(node: string, resource: string, renderer?: string): string {
  const key = `${PUBLISHED_PREFIX}${encodeURIComponent(node)}/${encodeURIComponent(resource)}`;
  return renderer === undefined ? key : `${key}/${renderer}`;
}

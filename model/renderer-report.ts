/**
 * What `roster confd --publish` writes to the store about each template. The console reads it, so this file uses nothing
 * of Node.js.
 */

import { isObject, isOptionalString, isRecordOf, isStringList, objectOf } from './json.ts';
import { parseReleaseReport, type Rejection } from './release-report.ts';

/** Prefix of the published keys. Templates never see them. */
export const PUBLISHED_PREFIX = '/_roster/renderers/';

/** Limit on the published output of one template, in bytes. */
export const OUTPUT_BYTES_MAX = 64 * 1024;

/** Limit on the entries of `reads`. */
export const PUBLISHED_READS_MAX = 100;

/** Limit on the entries of `services`. */
export const PUBLISHED_SERVICES_MAX = 256;

/** Limit on the held instances that are named for one service. */
export const PUBLISHED_HELD_MAX = 16;

/** The instances of one service with which a file was last written and reloaded. fleet/rendered.ts interprets it. */
export interface AppliedList {
  /** The digest of the records in each layout that the template reads. Empty if no list has been applied yet. */
  readonly address?: string | undefined;
  readonly json?: string | undefined;
  /** The IDs of held instances, which the digests do not cover. */
  readonly held?: readonly string[] | undefined;
  readonly heldTruncated?: true | undefined;
  /** The IDs of unhealthy or drained instances that `service` has returned on request. Limited like `held`. */
  readonly unusable?: readonly string[] | undefined;
}

/** The value of one key, as JSON. Times are in ISO 8601. Fields that are undefined are left out. */
export interface PublishedTemplate {
  /** Name of the resource file below `conf.d`. Further templates in the same file add `#2`, `#3` and so on. */
  readonly resource: string;
  /** Path of the template. Left out if the resource file is invalid. */
  readonly template?: string | undefined;
  /** Path of the target. With `for_each`, `{{name}}` is a placeholder. Left out if the resource file is invalid. */
  readonly dest?: string | undefined;
  /** Left out until the template has been read. */
  readonly engine?: 'go' | 'handlebars' | undefined;
  /** The keys and prefixes that the template can read. */
  readonly prefixes: readonly string[];
  /**
   * What the template has read: keys, and folders that end with a slash. Of many keys in one folder, only the folder is
   * told. Left out until the first render, and if a path may have been made of a secret.
   */
  readonly reads?: readonly string[] | undefined;
  /** The services that the template uses, by name. Left out until the first render, and before version 0.3.0. */
  readonly services?: Readonly<Record<string, AppliedList>> | undefined;
  /** Set if the template lists all services. Stands for those that had no instances. */
  readonly otherServices?: AppliedList | undefined;
  /** Set if `services` has only those that changed most recently. */
  readonly servicesTruncated?: true | undefined;
  /** `waiting`: the first render, a check or the reload is not done yet. */
  readonly state: 'ok' | 'waiting' | 'failed';
  /** Revision of the store at which the output last changed. */
  readonly revision?: number | undefined;
  /** The failed step with its message, such as `check: nginx -t: exit status 1`. */
  readonly error?: string | undefined;
  /** Since when the state is `failed`. */
  readonly failedAt?: string | undefined;
  /** Time of the next attempt after a failure. Left out when the attempts have failed for a minute; they go on. */
  readonly nextRetry?: string | undefined;
  /** When the output last changed. */
  readonly renderedAt?: string | undefined;
  /** When the file on disk last changed, also before the renderer was started. */
  readonly writtenAt?: string | undefined;
  /** When `check_cmd` last ran. */
  readonly checkedAt?: string | undefined;
  /** What makes the service use a new file, such as `systemctl reload nginx`. */
  readonly reload?: string | undefined;
  /** With `reload`: whether the service was confirmed to use the file that it loaded last. Left out before version 0.4.0. */
  readonly reloadConfirmed?: boolean | undefined;
  /** When the service was last reloaded for this template. */
  readonly reloadedAt?: string | undefined;
  /** Reloads since the renderer has read the resource. */
  readonly reloads: number;
  /** The target compared with the output. Left out until it has been compared. */
  readonly onDisk?: 'same' | 'differs' | 'missing' | undefined;
  /** The output, only with `--publish output`. With `for_each`, each file follows a line with its path. */
  readonly output?: string | undefined;
  /** Set if `output` is only the beginning. */
  readonly outputTruncated?: true | undefined;
  /** With `output`: the content on disk while it differs, in the same form. */
  readonly current?: string | undefined;
  /** Set if `current` is only the beginning. */
  readonly currentTruncated?: true | undefined;
  /** The release of each configuration that the files show, by its prefix. Left out if none has releases. */
  readonly runs?: Readonly<Record<string, number>>;
  /** Releases that the files should show, but the template, a check or the reload has failed with them. */
  readonly refuses?: Readonly<Record<string, Rejection>>;
}

const STATES: readonly unknown[] = ['ok', 'waiting', 'failed'];
const ON_DISK: readonly unknown[] = [undefined, 'same', 'differs', 'missing'];
const TEXTS = [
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

const isAppliedList = (value: unknown): boolean =>
  isObject(value) &&
  [value.address, value.json].every(isOptionalString) &&
  [value.held, value.unusable].every((ids) => ids === undefined || isStringList(ids));

/** Returns undefined if `text` is no such record. */
export function readPublished(text: string): PublishedTemplate | undefined {
  const fields = objectOf(text);
  const { state, onDisk, prefixes, reads = [], reloads, revision = 0, runs = {}, refuses = {} } = fields;
  const { services = {}, otherServices = {}, reloadConfirmed = false } = fields;
  const isValid =
    STATES.includes(state) &&
    ON_DISK.includes(onDisk) &&
    [prefixes, reads].every(isStringList) &&
    [reloads, revision].every((value) => typeof value === 'number') &&
    TEXTS.every((name) => isOptionalString(fields[name])) &&
    isRecordOf(services, isAppliedList) &&
    typeof reloadConfirmed === 'boolean' &&
    isAppliedList(otherServices) &&
    parseReleaseReport(runs, refuses) !== undefined;
  return isValid ? (fields as unknown as PublishedTemplate) : undefined;
}

/** Returns undefined if the file needs no reload. */
export function isReloadConfirmed({ reload, reloadConfirmed }: PublishedTemplate): boolean | undefined {
  return reload === undefined ? undefined : reloadConfirmed === true;
}

/** The host of the renderer that has published `key`. */
export function publishingNode(key: string): string {
  const [node = ''] = key.slice(PUBLISHED_PREFIX.length).split('/');
  return decodeName(node);
}

/** Reverses `encodeURIComponent`, and leaves other text as it is. */
export function decodeName(name: string): string {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
}

/** Returns the key for one template. `node` is the name of the renderer's host. */
export function publishedKey(node: string, resource: string): string {
  return `${PUBLISHED_PREFIX}${encodeURIComponent(node)}/${encodeURIComponent(resource)}`;
}

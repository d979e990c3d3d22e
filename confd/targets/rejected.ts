/**
 * `.<dest>.roster-rejected` describes the change that a running service has rejected, until that is resolved. It keeps
 * the next run from giving the change to a service that is about to start. A rollback must not fail for lack of this
 * file, so errors are ignored.
 */
import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { KeyValueText } from '../../lib/text/byte-text.ts';
import { isObject, isRecordOf, isString, tryParseJson } from '../../model/json.ts';
import { exists } from './target.ts';

/** A short digest reveals little about secrets, and a collision only delays a reload. */
const DIGEST_LENGTH = 4;

/** A template edit is identified by the template's text, and any other change by the file's content. */
export type ChangeKind = 'edit' | 'content';

export interface RejectedChange {
  readonly digest: string;
  /** The keys that had changed, with the digests of their values. Empty if they are unknown. */
  readonly keys: Readonly<Record<string, string>>;
  readonly error: string;
  readonly hasDied: boolean;
}

export type Rejections = Readonly<Partial<Record<ChangeKind, RejectedChange | undefined>>>;

export const getRejectionPath = (dest: string): string => join(dirname(dest), `.${basename(dest)}.roster-rejected`);

export const shortenDigest = (digest: string): string => digest.slice(0, DIGEST_LENGTH);

/** Undefined for a key that does not exist. */
export type ValuesByKey = ReadonlyMap<string, KeyValueText | undefined>;

export const digestValue = (value: KeyValueText | undefined): string =>
  value === undefined ? '' : shortenDigest(createHash('sha256').update(value).digest('base64'));

/** How many of the rejected keys still have their values. Undefined if the keys are unknown. */
export function compareValues({ keys }: RejectedChange, values: ValuesByKey): 'all' | 'some' | 'none' | undefined {
  const areSame = Object.entries(keys).map(
    ([key, digest]) => !values.has(key) || digestValue(values.get(key)) === digest,
  );
  if (areSame.length === 0) return undefined;
  return areSame.every(Boolean) ? 'all' : areSame.includes(true) ? 'some' : 'none';
}

function parseRejection({ digest, keys, error, hasDied }: Record<string, unknown>): RejectedChange {
  return {
    digest: isString(digest) ? digest : '',
    keys: isRecordOf(keys, isString) ? (keys as Record<string, string>) : {},
    error: isString(error) ? error : 'the service has rejected an earlier change',
    hasDied: hasDied === true,
  };
}

/** A marker that cannot be parsed still shows that something was rejected. */
export async function readRejections(dest: string): Promise<Rejections> {
  const flag = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  if (!(await exists(getRejectionPath(dest)).catch(() => false))) return {};
  const record = tryParseJson(await readFile(getRejectionPath(dest), { encoding: 'utf8', flag }).catch(() => ''));
  const { edit, content }: Record<string, unknown> = isObject(record) ? record : { content: {} };
  return {
    edit: isObject(edit) ? parseRejection(edit) : undefined,
    content: isObject(content) ? parseRejection(content) : undefined,
  };
}

export async function writeRejections(dest: string, rejections: Rejections): Promise<void> {
  const path = getRejectionPath(dest);
  await rm(path, { force: true }).catch(() => {});
  if ((rejections.edit ?? rejections.content) === undefined) return;
  await writeFile(path, `${JSON.stringify(rejections)}\n`, { flag: 'wx', mode: 0o600 }).catch(() => {});
}

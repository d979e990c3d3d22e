/** The result of rendering one target. */
import { createHash } from 'node:crypto';
import type { ValuesByKey } from '../targets/rejected.ts';
import type { FileContent } from '../targets/target-file.ts';
import type { CompiledTemplate } from '../templates/template-engine.ts';
import type { ServiceLists } from './applied-services.ts';
import type { KeyChanges } from './changed-keys.ts';

export interface RenderResult extends FileContent {
  readonly template: CompiledTemplate;
  readonly services: ServiceLists | undefined;
  /** The value of `datetime`. */
  readonly now: Date;
}

/** If it has no content, the file must be removed. */
export interface Output extends Partial<RenderResult>, KeyChanges {
  /** Hash of the content. */
  readonly version: string;
  readonly revision: number;
  /** The values of the changed keys, and of those that are blamed for a rejection. */
  readonly values?: ValuesByKey;
  /** Identifies the keys that have changed since the previous render. */
  readonly trigger?: string;
}

/** One output for each target of a set. */
export type Files = readonly Output[];

export const NO_FILE = 'no file';

export function hashContent(content: Buffer | undefined): string {
  return content === undefined ? NO_FILE : createHash('sha256').update(content).digest('base64');
}

export function identifyFiles(files: Files): string {
  return createHash('sha256')
    .update(files.map(({ version }) => version).join())
    .digest('hex');
}

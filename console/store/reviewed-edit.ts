import type { Bytes } from './bytes.ts';

/** A change to one key. It applies only to the version of the key that the user has reviewed. */
export interface ReviewedEdit {
  readonly key: Bytes;
  /** 0 if the key did not exist. */
  readonly modRevision: number;
  /** Undefined deletes the key. */
  readonly value: Bytes | undefined;
  /** In decimal. By default, the key keeps its lease. */
  readonly lease?: string | undefined;
  /** For a rename: the deletion of the original key, which never precedes this edit. */
  readonly original?: ReviewedEdit;
}

/** `everyone` for a release, a canary selector such as `instance=web-2`, or `keys` to write without a release. */
export type Audience = string;

export const isCanaryAudience = (audience: Audience | undefined): audience is Audience =>
  audience !== undefined && audience !== 'everyone' && audience !== 'keys';

export const flattenEdits = (edits: readonly ReviewedEdit[]): ReviewedEdit[] =>
  edits.flatMap((edit) => (edit.original === undefined ? [edit] : [edit, edit.original]));

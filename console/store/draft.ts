/** The life of an unsaved edit while the stored value changes. */
import type { Audience } from './reviewed-edit.ts';

/** `Base` is the stored key-value pair. */
export interface DraftOf<Base> {
  readonly text: string;
  readonly format: string;
  /** The version that the draft is based on, and that a save may replace. Undefined if the key did not exist. */
  readonly base: Base | undefined;
  /** The reason for the change. */
  readonly why: string;
  /** The lease of the earlier version that the draft restores. */
  readonly lease?: string | undefined;
  /** Defaults to `everyone`. */
  readonly audience?: Audience | undefined;
  /** The text of the last save, which can commit even if its response is lost. */
  readonly sent?: string | undefined;
}

/**
 * Recognizes the user's own save in the stored `pair`, whose editor text is `stored`. Returns undefined if nothing is
 * left to save. After any other change, the draft keeps its base, and is therefore in conflict.
 */
export function reconcileDraft<Base extends { readonly modRevision: number }>(
  draft: DraftOf<Base>,
  pair: Base | undefined,
  stored: string | undefined,
): DraftOf<Base> | undefined {
  if (pair === undefined || stored === undefined || draft.base?.modRevision === pair.modRevision) return draft;
  if (stored === draft.text) return undefined;
  return stored === draft.sent ? { ...draft, base: pair, sent: undefined } : draft;
}

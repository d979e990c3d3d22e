/** The write that saves the open key's draft. */
import { useEffect, useMemo } from 'preact/hooks';
import { fromEditorText, type ValueFormat } from '../../components/format.ts';
import { findConfiguration } from '../../releases/configurations.ts';
import { PairMirror } from '../../store/mirror.ts';
import { mayWriteKey } from '../../store/permissions.ts';
import { type PendingWrite, useWrite } from '../../writes/use-write.ts';
import type { OpenKey } from './open-key.ts';

/** Keys per request. */
const PAGE_SIZE = 500;

/** Loads the review before the first keystroke, so that the choice of a release appears with the draft. */
export function useDraftWrite({ key, draft: { value: draft }, state }: OpenKey): PendingWrite {
  const value = (draft && fromEditorText(draft.text, draft.format as ValueFormat)) ?? '';
  const isWritable = state.value === 'ready' && mayWriteKey(key);
  const edits = isWritable ? [{ key, value, modRevision: draft?.base?.modRevision ?? 0 }] : [];
  // Drift in the other keys becomes part of the release, so the review follows them too.
  const prefix = draft && findConfiguration(key)?.prefix;
  const siblings = useMemo(() => new PairMirror(PAGE_SIZE), [prefix]);
  useEffect(() => siblings.watchReadable(prefix === undefined ? [] : [prefix]), [siblings]);
  return useWrite(edits, draft?.audience ?? 'everyone', [key, isWritable, siblings.pairs.value]);
}

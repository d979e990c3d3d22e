/**
 * Unsaved edits. Drafts survive navigation, reloads, and session expiry, but not closing the tab. They are restored
 * only for their author.
 */
import { signal } from '@preact/signals';
import type { Bytes } from './bytes.ts';
import type { DraftOf } from './draft.ts';
import type { Pair } from './keys.ts';
import { session } from './session.ts';
import { getLastUser, isSwitchingUser } from './user.ts';

export type EditorDraft = DraftOf<Pair>;

const PREFIX = 'roster-draft:';
/** Debounce delay between the last keystroke and persisting a draft. */
const DEBOUNCE_MS = 300;

/** Uses the last signed-in user, so that edits made just before the session expired keep their owner. */
const getOwner = () => (session.value?.auth === true ? getLastUser() : '');

export const drafts = signal<ReadonlyMap<Bytes, EditorDraft>>(loadDrafts());
const dirtyKeys = new Set<Bytes>();
/** Drafts that the browser failed to store, for example because they are too large. */
const failedKeys = new Set<Bytes>();
let timer: ReturnType<typeof setTimeout> | undefined;

addEventListener('pagehide', persistDrafts);
addEventListener('beforeunload', (event) => {
  persistDrafts();
  if (failedKeys.size > 0 && !isSwitchingUser()) event.preventDefault();
});

export function setDraft(key: Bytes, draft: EditorDraft | undefined): void {
  const next = new Map(drafts.value);
  if (draft === undefined) next.delete(key);
  else next.set(key, draft);
  drafts.value = next;
  dirtyKeys.add(key);
  clearTimeout(timer);
  timer = setTimeout(persistDrafts, DEBOUNCE_MS);
}

function persistDrafts(): void {
  clearTimeout(timer);
  if (isSwitchingUser()) return;
  for (const key of dirtyKeys) {
    const draft = drafts.value.get(key);
    failedKeys.delete(key);
    try {
      if (draft === undefined) sessionStorage.removeItem(PREFIX + key);
      else sessionStorage.setItem(PREFIX + key, JSON.stringify({ ...draft, owner: getOwner() }));
    } catch {
      failedKeys.add(key);
    }
  }
  dirtyKeys.clear();
}

function loadDrafts(): ReadonlyMap<Bytes, EditorDraft> {
  const found = new Map<Bytes, EditorDraft>();
  try {
    for (const name of Object.keys(sessionStorage).filter((each) => each.startsWith(PREFIX))) {
      const { owner: author, ...draft } = JSON.parse(sessionStorage.getItem(name)!) as EditorDraft & { owner: string };
      if (author === getOwner()) found.set(name.slice(PREFIX.length), draft);
      else sessionStorage.removeItem(name);
    }
  } catch {
    // Session storage is unavailable or contains foreign data.
  }
  return found;
}

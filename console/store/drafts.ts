/**
 * Unsaved edits. Drafts survive navigation, reloads, and session expiry, but not closing the tab. They are restored
 * only for their author.
 */
import { signal } from '@preact/signals';
import type { Bytes } from './bytes.ts';
import type { Pair } from './keys.ts';
import { session } from './session.ts';
import { isLeaving, lastUser } from './user.ts';

export interface Draft {
  readonly text: string;
  readonly format: string;
  /** The key-value pair that the draft is based on. Undefined if the key did not exist. */
  readonly base: Pair | undefined;
  /** The reason for the change. */
  readonly why: string;
}

const PREFIX = 'roster-draft:';
/** Debounce delay between the last keystroke and persisting a draft. */
const PAUSE_MS = 300;

/** Uses the last signed-in user, so that edits made just before the session expired keep their owner. */
const owner = () => (session.value?.auth === true ? lastUser() : '');

export const drafts = signal<ReadonlyMap<Bytes, Draft>>(stored());
const waiting = new Set<Bytes>();
/** Drafts that the browser failed to store, for example because they are too large. */
const refused = new Set<Bytes>();
let timer: ReturnType<typeof setTimeout> | undefined;

addEventListener('pagehide', store);
addEventListener('beforeunload', (event) => {
  store();
  if (refused.size > 0 && !isLeaving()) event.preventDefault();
});

export function setDraft(key: Bytes, draft: Draft | undefined): void {
  const next = new Map(drafts.value);
  if (draft === undefined) next.delete(key);
  else next.set(key, draft);
  drafts.value = next;
  waiting.add(key);
  clearTimeout(timer);
  timer = setTimeout(store, PAUSE_MS);
}

function store(): void {
  clearTimeout(timer);
  if (isLeaving()) return;
  for (const key of waiting) {
    const draft = drafts.value.get(key);
    refused.delete(key);
    try {
      if (draft === undefined) sessionStorage.removeItem(PREFIX + key);
      else sessionStorage.setItem(PREFIX + key, JSON.stringify({ ...draft, owner: owner() }));
    } catch {
      refused.add(key);
    }
  }
  waiting.clear();
}

function stored(): ReadonlyMap<Bytes, Draft> {
  const found = new Map<Bytes, Draft>();
  try {
    for (const name of Object.keys(sessionStorage).filter((each) => each.startsWith(PREFIX))) {
      const { owner: author, ...draft } = JSON.parse(sessionStorage.getItem(name)!) as Draft & { owner: string };
      if (author === owner()) found.set(name.slice(PREFIX.length), draft);
      else sessionStorage.removeItem(name);
    }
  } catch {
    // Session storage is unavailable or contains foreign data.
  }
  return found;
}

/** What the login screen can find out without a session. */
import type { Bytes } from './bytes.ts';
import { send } from './session.ts';

/** Prefix of draft entries in this tab's session storage; see drafts.ts. */
const DRAFT_PREFIX = 'roster-draft:';

/** Returns the keys that have unsaved drafts from the last user. */
export function listDraftKeys(): readonly Bytes[] {
  try {
    return Object.keys(sessionStorage).flatMap((name) =>
      name.startsWith(DRAFT_PREFIX) ? name.slice(DRAFT_PREFIX.length) : [],
    );
  } catch {
    return [];
  }
}

export interface VoterReachability {
  /** Number of voting members. */
  readonly all: number;
  readonly answering: number;
}

export async function readVoterReachability(): Promise<VoterReachability> {
  return (await send('/answering')).json() as Promise<VoterReachability>;
}

/** Gives the timeline access to the store's history, through the console API. */
import type { TimelineChange } from '../../model/events/event.ts';
import type { HistoryStore, KeyAtRevision } from '../../model/events/reader.ts';
import { END_OF_KEYS, type SourceRange } from '../../model/events/sources.ts';
import { toLossyText } from '../store/bytes.ts';
import { ConsoleStore } from '../store/model-store.ts';
import { listReadablePrefixes } from '../store/permissions.ts';
import { rpc } from '../store/session.ts';
import { PAGE_SIZE, type RecordedChange, type WireChange } from './changes.ts';

interface WireRevisionAt {
  readonly header: { readonly revision: string };
  readonly revision?: string;
  readonly first_time_ms?: string;
}

interface WireValues {
  readonly responses?: readonly { readonly response_range?: { readonly kvs?: readonly { value?: string }[] } }[];
}

export interface HistoryBounds {
  /** The first revision whose changes can be read together with the values that they replaced. */
  readonly first: number;
  readonly last: number;
  /** When the history begins, in Unix milliseconds. Undefined if the store has had no writes. */
  readonly startMs: number | undefined;
}

export class ConsoleHistoryStore extends ConsoleStore implements HistoryStore {
  get readable(): readonly string[] {
    return listReadablePrefixes('');
  }

  async readBounds(): Promise<HistoryBounds> {
    const findRevision = (ms: number) => rpc<WireRevisionAt>('history/revisionat', { time_ms: String(ms) });
    const { header, first_time_ms: start } = await findRevision(1);
    const startMs = Number(start ?? 0) || undefined;
    const oldest = startMs === undefined ? 0 : Number((await findRevision(startMs)).revision ?? 0);
    // The first write is revision 2, and replaces no values. A later start may be the revision of a compaction.
    return { first: oldest <= 2 ? 2 : oldest + 1, last: Number(header.revision), startMs };
  }

  async *listChanges({ from, to }: SourceRange, first: number, last: number): AsyncGenerator<TimelineChange[]> {
    const range = { key: btoa(from || '\0'), range_end: btoa(to === END_OF_KEYS ? '\0' : to) };
    for (let cursor = `${last + 1}.0`; cursor !== '';) {
      const request = { ...range, limit: String(PAGE_SIZE), min_revision: String(first), cursor };
      const { changes = [], next = '' } = await rpc<{ changes?: WireChange[]; next?: string }>(
        'history/changes',
        request,
      );
      yield changes.map(toTimelineChange);
      cursor = next;
    }
  }

  async readValues(versions: readonly KeyAtRevision[]): Promise<(string | undefined)[]> {
    const success = versions.map(({ key, revision }) => ({
      request_range: { key: btoa(key), revision: String(revision) },
    }));
    const { responses = [] } = await rpc<WireValues>('kv/txn', { success });
    return responses.map(
      ({ response_range: range }) => range?.kvs?.map(({ value = '' }) => toLossyText(atob(value)))[0],
    );
  }
}

function toTimelineChange({ type, key, revision, create_revision: created, author = {} }: WireChange): TimelineChange {
  const { name = '', kind, reason = '', automated = false, time_ms: ms, token } = author;
  const flags = { claimed: kind === 'CLAIMED', automated, isExpiry: kind === 'LEASE' };
  return {
    type: type === 'DELETE' ? 'delete' : 'put',
    key: atob(key),
    revision: Number(revision),
    created: created === revision,
    author: { time: Number(ms ?? 0) || undefined, name, reason, token, ...flags },
  };
}

/** For the functions that explain or undo a user's change to one key. */
export function toRecordedChange({ type, key, revision, created, author }: TimelineChange): RecordedChange {
  const { time, name, claimed, token, reason } = author;
  return { type, key, revision, created, time, author: name, claimed, token, reason, byProgram: false };
}

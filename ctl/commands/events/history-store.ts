/** Gives the timeline access to the history of a Roster or etcd store. */
import { isHistoryUnsupported } from '../../../client/history/authors.ts';
import { replayChanges } from '../../../client/history/watched-changes.ts';
import { isDenial } from '../../../client/kv/denial.ts';
import { decodeText, prefixRange, type RequestRange } from '../../../client/kv/key.ts';
import { ClientStore } from '../../../client/kv/model-store.ts';
import { get, getKeyValueAt } from '../../../client/kv/txn.ts';
import { AuthorKind, type AuthorRecord, CHANGES_MAX } from '../../../core/wire/history.ts';
import { EventType } from '../../../core/wire/messages.ts';
import type { TimelineAuthor, TimelineChange } from '../../../model/events/event.ts';
import type { HistoryStore, KeyAtRevision } from '../../../model/events/reader.ts';
import { END_OF_KEYS, type SourceRange } from '../../../model/events/sources.ts';
import type { Context } from '../../context/context.ts';
import { fetchCompactRevision } from '../../queries/historical-reads.ts';
import { listReadablePrefixes } from '../../queries/own-permissions.ts';

function toChangeAuthor(record: Partial<AuthorRecord> = {}): TimelineAuthor {
  const { time_ms, name = '', kind, reason = '', automated = false, token } = record;
  const { CLAIMED, LEASE } = AuthorKind.values;
  const flags = { claimed: kind === CLAIMED, automated, isExpiry: kind === LEASE };
  return { time: time_ms || undefined, name, reason, token: token || undefined, ...flags };
}

export class ClientHistoryStore extends ClientStore implements HistoryStore {
  readonly readable: readonly string[];
  readonly #context: Context;

  static async open(context: Context): Promise<ClientHistoryStore> {
    try {
      await context.client.range({ ...prefixRange(''), keys_only: true, limit: 1 }, context.call);
      return new ClientHistoryStore(context, ['']);
    } catch (error) {
      const readable = isDenial(error) ? await listReadablePrefixes(context, '') : [];
      if (readable.length === 0) throw error;
      return new ClientHistoryStore(context, readable);
    }
  }

  private constructor(context: Context, readable: readonly string[]) {
    super(context.client, context.call);
    this.#context = context;
    this.readable = readable;
  }

  /** A single key that the user may read. */
  get #probe(): RequestRange {
    return { key: this.readable[0] || '\0', range_end: '' };
  }

  async readRevision(): Promise<number> {
    return (await this.get([this.#probe.key])).revision;
  }

  readCompactRevision(): Promise<number> {
    return fetchCompactRevision(this.#context, this.#probe);
  }

  async *listChanges({ from, to }: SourceRange, first: number, last: number): AsyncGenerator<TimelineChange[]> {
    const { client, call } = this.#context;
    const range = { key: from || '\0', range_end: to === END_OF_KEYS ? '\0' : to };
    let cursor = `${last + 1}.0`;
    try {
      while (cursor !== '') {
        const page = await client.changes({ ...range, limit: CHANGES_MAX, min_revision: first, cursor }, call);
        yield page.changes.map(({ type, key, revision, create_revision, author }) => ({
          type: type === EventType.values.DELETE ? 'delete' : 'put',
          key,
          revision,
          created: create_revision === revision,
          author: toChangeAuthor(author),
        }));
        cursor = page.next;
      }
    } catch (error) {
      if (!isHistoryUnsupported(error)) throw error;
      const author = toChangeAuthor();
      for await (const page of replayChanges(
        client,
        range,
        { pageSize: CHANGES_MAX, minRevision: first, cursor },
        call,
      )) {
        yield page.changes.map(({ type, key, revision, createdRevision }) => ({
          type,
          key,
          revision,
          created: createdRevision === revision,
          author,
        }));
      }
    }
  }

  async readValues(versions: readonly KeyAtRevision[]): Promise<(string | undefined)[]> {
    const { client, call } = this.#context;
    const response = await client.txn(
      { success: versions.map(({ key, revision }) => get({ key }, { revision })) },
      call,
    );
    return versions.map((_, at) => {
      const pair = getKeyValueAt(response, at);
      return pair && decodeText(pair.value);
    });
  }
}

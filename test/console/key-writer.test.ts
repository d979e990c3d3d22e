import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type DraftOf, reconcileDraft } from '../../console/store/draft.ts';
import { flattenEdits, isCanaryAudience, type ReviewedEdit } from '../../console/store/reviewed-edit.ts';
import {
  readAffectedConfigurations,
  type WriteContext,
  WriteRejection,
  type WriteRequest,
  writeEdits,
} from '../../console/writes/key-writer.ts';
import { selectCanaries } from '../../model/releases/canary.ts';
import { formatConfigurationKey } from '../../model/releases/key-layout.ts';
import { RELEASES_PREFIX } from '../../model/releases/prefixes.ts';
import { commit, prepareAbort, prepareCanary, prepareRelease } from '../../model/releases/publication.ts';
import { ReleaseReader } from '../../model/releases/reader.ts';
import { parseRelease } from '../../model/releases/release.ts';
import { getNextRelease } from '../../model/releases/state.ts';
import { decodeValues } from '../../model/releases/values.ts';
import type { RevisionCondition, Store, StoreEntry, StoreTransaction } from '../../model/store.ts';
import { scaleRuns } from '../support/tier.ts';

const PREFIX = '/config/web/';
const KEYS = [`${PREFIX}a`, `${PREFIX}b`, `${PREFIX}c`, '/plain/a', '/plain/b'];
const INSTANCES = ['web-1', 'web-2'].map((name) => ({ name, labels: {} }));

type Entries = ReadonlyMap<string, StoreEntry>;

class LostResponse extends Error {}

interface Link {
  /** Runs before each request and before each response. */
  readonly delay?: () => Promise<unknown>;
  /** Sees every transaction that is about to commit. */
  readonly inspect?: (transaction: StoreTransaction, before: Entries) => void;
  readonly losesResponse?: boolean;
}

/** `revisions` holds the store's content at every revision. */
function connect(revisions: Entries[], { delay = async () => {}, inspect, losesResponse }: Link = {}): Store {
  const read = (revision = 0): Entries => revisions[revision || revisions.length - 1]!;
  const select = (prefix: string, revision?: number) =>
    [...read(revision).values()].filter(({ key }) => key.startsWith(prefix));
  const holds = ({ key, isPrefix, operator, modRevision }: RevisionCondition): boolean =>
    (isPrefix ? select(key) : [read().get(key)]).every((entry) =>
      operator === 'equals' ? (entry?.modRevision ?? 0) === modRevision : (entry?.modRevision ?? 0) < modRevision,
    );
  return {
    async get(keys, revision) {
      await delay();
      return { entries: keys.map((key) => read(revision).get(key)), revision: revisions.length - 1 };
    },
    async *list(prefix, options) {
      await delay();
      yield select(prefix, options?.revision);
    },
    async commit(transaction) {
      await delay();
      const { conditions, writes } = transaction;
      if (!conditions.every(holds) || writes.some(({ key, lease }) => lease === 'keep' && !read().has(key)))
        return false;
      inspect?.(transaction, read());
      const [next, modRevision] = [new Map(read()), revisions.length];
      for (const { key, value } of writes) {
        if (value === undefined) next.delete(key);
        else next.set(key, { key, value, modRevision, createRevision: next.get(key)?.createRevision ?? modRevision });
      }
      revisions.push(next);
      await delay();
      if (losesResponse) throw new LostResponse();
      return true;
    },
    validate: async () => {},
    isPermissionDenied: (_error): _error is Error => false,
  };
}

function createContext(store: Store): WriteContext {
  return {
    store,
    limitErrors: {
      findLimit: (error) => (error instanceof RangeError ? 'bytes' : undefined),
      describeOversized: ({ key }) => new Error(key),
    },
    mayReadKey: () => true,
    mayPublish: () => true,
    async publish(configuration, changes, selector) {
      const draft = { changes, message: 'test', by: 'test' };
      const release = getNextRelease(configuration);
      const publication = selector
        ? prepareCanary(configuration, draft, selectCanaries(selector, PREFIX, release, INSTANCES, KEYS))
        : prepareRelease(configuration, draft);
      if (!(await commit(store, publication))) throw new WriteRejection('configuration-changed');
    },
  };
}

/** Publishes the keys as they are, or aborts the canary. */
async function advance(store: Store): Promise<void> {
  const state = await new ReleaseReader(store).readConfiguration(PREFIX);
  const draft = { changes: [], message: 'test', by: 'test' };
  await commit(store, state.kind === 'canary' ? prepareAbort(state, undefined) : prepareRelease(state, draft));
}

async function createRevisions(isReleased: boolean): Promise<Entries[]> {
  const revisions: Entries[] = [new Map()];
  await connect(revisions).commit({ conditions: [], writes: KEYS.map((key) => ({ key, value: 'initial' })) });
  if (isReleased) await advance(connect(revisions));
  return revisions;
}

function listViolations(
  { edits, audience, reviewed }: WriteRequest,
  { writes }: StoreTransaction,
  before: Entries,
): string[] {
  const own = new Map(flattenEdits(edits).map((edit) => [edit.key, edit]));
  const violations: string[] = [];
  const record = writes.find(({ key }) => key.startsWith(RELEASES_PREFIX))?.value;
  const state = before.get(formatConfigurationKey(PREFIX));
  for (const { key, value } of writes.filter((write) => KEYS.includes(write.key))) {
    const current = before.get(key);
    if ((current || value !== undefined) && (current?.modRevision ?? 0) !== own.get(key)?.modRevision)
      violations.push(`replaced an unseen ${key}`);
    if (isCanaryAudience(audience)) violations.push(`gave a canary's ${key} to every instance`);
    const isChosen = audience === 'keys' && reviewed.length > 0;
    if (state && key.startsWith(PREFIX) && record === undefined && !isChosen)
      violations.push(`wrote ${key} without a release`);
  }
  if (record === undefined) return violations;
  const { release } = JSON.parse(state!.value) as { release: number };
  const stable = decodeValues(parseRelease(before.get(`${RELEASES_PREFIX}${PREFIX}${release}`)!.value), PREFIX);
  const published = decodeValues(parseRelease(record), PREFIX);
  for (const key of KEYS.filter((each) => each.startsWith(PREFIX) && !own.has(each))) {
    const known = [stable.get(key), reviewed[0]?.configuration?.entries.get(key)?.value];
    if (!known.includes(published.get(key))) violations.push(`published unseen drift in ${key}`);
  }
  return violations;
}

const action = fc.record({
  kind: fc.constantFrom('save', 'save', 'save', 'delete', 'rename', 'advance'),
  keys: fc.shuffledSubarray(KEYS, { minLength: 2, maxLength: 2 }),
  audience: fc.constantFrom('everyone', 'instance=web-1', 'keys'),
  /** The user submits before the configurations have loaded. */
  isHasty: fc.constantFrom(false, false, false, true),
  losesResponse: fc.boolean(),
});

it('two writers with delayed and lost responses replace only what they have seen, and keep canaries contained', async () => {
  const commits = new Map<string, number>();
  const script = fc.array(action, { minLength: 2, maxLength: 6 });
  await fc.assert(
    fc.asyncProperty(fc.scheduler(), fc.boolean(), fc.tuple(script, script), async (scheduler, isReleased, scripts) => {
      const revisions = await createRevisions(isReleased);
      const delay = () => scheduler.schedule(Promise.resolve());
      const violations: string[] = [];
      const writers = scripts.map(async (actions, writer) => {
        for (const [step, { kind, keys, audience, isHasty, losesResponse }] of actions.entries()) {
          const store = connect(revisions, { delay });
          if (kind === 'advance') {
            await advance(store);
            continue;
          }
          const { entries } = await store.get(keys);
          const [first, second] = keys.map(
            (key, i): ReviewedEdit => ({ key, modRevision: entries[i]?.modRevision ?? 0, value: undefined }),
          );
          const saved = { ...first!, value: `${writer}.${step}` };
          const edits = [kind === 'delete' ? first! : kind === 'save' ? saved : { ...saved, original: second! }];
          const reviewed = isHasty ? [] : await readAffectedConfigurations(createContext(store), edits);
          const request = { edits, audience, reviewed };
          const inspect: Link['inspect'] = (transaction, before) => {
            violations.push(...listViolations(request, transaction, before));
            commits.set(audience, (commits.get(audience) ?? 0) + 1);
          };
          // The user retries after a lost response.
          for (const isLost of losesResponse ? [true, false] : [false]) {
            await writeEdits(
              createContext(connect(revisions, { delay, inspect, losesResponse: isLost })),
              request,
            ).catch((error: unknown) => {
              if (!(error instanceof WriteRejection || error instanceof LostResponse)) throw error;
            });
          }
        }
      });
      await scheduler.waitFor(Promise.all(writers));
      expect(violations).toEqual([]);
    }),
    { seed: 1, numRuns: scaleRuns(3000) },
  );
  expect([...commits.keys()].sort()).toEqual(['everyone', 'instance=web-1', 'keys']);
});

it('splits a batch that the store rejects as too large, and imports a configuration together with its records', async () => {
  const source = await createRevisions(true);
  const large = Array.from({ length: 150 }, (_, i) => ({ key: `${PREFIX}large/${i}`, value: 'x'.repeat(54_000) }));
  const edits = [...source.at(-1)!.values(), ...large].map(({ key, value }) => ({ key, value, modRevision: 0 }));
  const revisions: Entries[] = [new Map()];
  const inspect: Link['inspect'] = ({ writes }) => {
    if (writes.reduce((sum, { value = '' }) => sum + value.length, 0) > 300_000) throw new RangeError('too large');
  };
  let written = 0;
  await writeEdits(
    createContext(connect(revisions, { inspect })),
    { edits, audience: 'everyone', reviewed: [] },
    (count) => {
      written = count;
    },
  );
  expect([written, revisions.at(-1)!.size]).toEqual([edits.length, edits.length]);
});

it('rejects a release that would empty its configuration', async () => {
  const context = createContext(connect(await createRevisions(true)));
  const edits = KEYS.map((key) => ({ key, modRevision: 1, value: undefined }));
  const reviewed = await readAffectedConfigurations(context, edits);
  await expect(writeEdits(context, { edits, audience: 'everyone', reviewed })).rejects.toMatchObject({ kind: 'empty' });
});

it('keeps a draft until its text is stored, and rebases it only onto its own save', async () => {
  const text = fc.constantFrom('a', 'b', 'c');
  await fc.assert(
    fc.property(text, fc.option(text, { nil: undefined }), text, (typed, sent, stored) => {
      const draft: DraftOf<{ modRevision: number }> = {
        text: typed,
        sent,
        format: 'text',
        why: '',
        base: { modRevision: 1 },
        audience: 'instance=web-1',
      };
      const next = reconcileDraft(draft, { modRevision: 2 }, stored);
      const base = { modRevision: stored === sent ? 2 : 1 };
      if (stored === typed) expect(next).toBeUndefined();
      else expect(next).toMatchObject({ text: typed, audience: 'instance=web-1', base });
    }),
    { seed: 1 },
  );
});

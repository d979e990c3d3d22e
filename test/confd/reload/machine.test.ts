/** Covers what the simulator's small layouts cannot: thousands of sets, files that depend on each other, and HAProxy. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { SLOW_BACKOFF } from '../../../confd/reload/backoff.ts';
import {
  findNextTickMs,
  type GroupEvent,
  INITIAL_STATE,
  type Policy,
  transition,
} from '../../../confd/reload/machine.ts';
import { listStatuses } from '../../../confd/reload/set-status.ts';
import { SAMPLES_MAX } from '../../../confd/reload/suspects.ts';

const POLICY: Policy = {
  fastBackoff: { minMs: 1_000, maxMs: 30_000 },
  rollbackJitterMs: 0,
  pauseFactor: 3,
  samplePosition: 0.5,
  retriesAtStart: false,
  slowCheckWaitMs: 1_000,
  unconfirmedReloadWaitMs: 0,
  canReload: true,
};
const DAY_MS = 86_400_000;
const hasNoBadFile = (files: ReadonlyMap<string, string>) => ![...files.values()].some((id) => id.startsWith('bad'));

interface GroupOptions {
  rollback: boolean;
  isHarmful: boolean;
}

/** Runs the machine with steps that take no time, except for `reloadMs`. A set is named `resource/file`. */
class Group {
  state = INITIAL_STATE;
  nowMs = 0;
  reloadMs = 0;
  isRunning = true;
  loaded = new Map<string, string>();
  readonly failuresMs: number[] = [];
  readonly #disk = new Map<string, string>();
  #wasRunning = true;
  readonly #accepts;
  readonly #options;

  constructor(accepts = hasNoBadFile, options: GroupOptions = { rollback: true, isHarmful: false }) {
    this.#accepts = accepts;
    this.#options = options;
  }

  /** With `edit`, each set also gets the fallback. The trigger follows a colon in the content. */
  offer(contents: Record<string, string>, edit?: string, fallback = 'old'): void {
    const options = { rollback: this.#options.rollback, checksInPlace: false, minReloadIntervalMs: 0 };
    const offers = Object.entries(contents).map(([set, id]) => {
      const latest = {
        set,
        resource: set.split('/')[0]!,
        id,
        edit,
        trigger: id.split(':')[1],
        isCorrection: id === 'corrected',
      };
      return { set, options, candidates: edit ? [latest, { ...latest, id: fallback, edit: undefined }] : [latest] };
    });
    this.run({ kind: 'offer', offers });
  }

  readFile(set: string): string | undefined {
    return this.#disk.get(set);
  }

  run(first: GroupEvent): void {
    for (let event: GroupEvent | undefined = first; event !== undefined; event = this.#perform()) {
      this.state = transition(transition(this.state, event, POLICY, this.nowMs), { kind: 'tick' }, POLICY, this.nowMs);
    }
  }

  wait(durationMs: number): void {
    const endMs = this.nowMs + durationMs;
    while (this.nowMs < endMs) {
      this.nowMs = Math.min(endMs, findNextTickMs(this.state, POLICY, this.nowMs));
      this.run({ kind: 'tick' });
    }
  }

  #perform(): GroupEvent | undefined {
    const { step, sets } = this.state;
    const readStaged = (set: string) => sets.get(set)!.staged!.candidate.id;
    const replace = (set: string, id: string | undefined) => {
      if (id === undefined) this.#disk.delete(set);
      else this.#disk.set(set, id);
      return { set, disk: 'pending', isChange: true } as const;
    };
    switch (step?.kind) {
      case 'write':
        return { kind: 'written', results: [...step.sets].map((set) => replace(set, readStaged(set))) };
      case 'restore':
        return {
          kind: 'restored',
          results: [...step.rollback!.restored].map((set) => replace(set, this.loaded.get(set))),
        };
      case 'commit':
        return { kind: 'committed' };
      case 'reload': {
        const hasDied = this.#wasRunning && !this.isRunning;
        this.#wasRunning = this.isRunning;
        const isOk = this.isRunning && this.#accepts(this.#disk);
        if (isOk) this.loaded = new Map(this.#disk);
        else this.failuresMs.push(this.nowMs);
        this.nowMs += this.reloadMs;
        const failure = {
          stage: 'reload',
          message: 'rejected',
          isHarmful: this.#options.isHarmful,
          hasDied,
        } as const;
        return { kind: 'reloaded', failure: isOk ? undefined : failure, isConfirmed: true };
      }
      default: {
        const results = [...sets].flatMap(([set, { staged, disk }]) =>
          staged?.isChecked === false ? { set, disk, isChange: readStaged(set) !== this.#disk.get(set) } : [],
        );
        return results.length === 0 ? undefined : { kind: 'staged', results };
      }
    }
  }
}

const createFiles = (count: number, content: (index: number) => string) =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [`sites/${index}`, content(index)]));

describe('bisection', () => {
  it('loads every valid file at once if at most two are bad, with few failed reloads', async () => {
    const badIndexes = fc.uniqueArray(fc.oneof(fc.nat(5), fc.nat(199)), { maxLength: 2 });
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 200 }),
        fc.integer({ min: 1, max: 20 }),
        badIndexes,
        (count, resources, bad) => {
          const files = Array.from(
            { length: count },
            (_, i) => [`${i % resources}/${i}`, bad.includes(i) ? 'bad' : 'good'] as const,
          );
          const group = new Group();
          group.offer(Object.fromEntries(files));
          expect(group.loaded).toEqual(new Map(files.filter(([, id]) => id === 'good')));
          const depth = Math.ceil(Math.log2(resources)) + Math.ceil(Math.log2(count));
          expect(group.failuresMs.length).toBeLessThanOrEqual(1 + bad.length * 3 * (depth + 1));
          expect(listStatuses(group.state, POLICY).size).toBe(count - group.loaded.size);
        },
      ),
      { numRuns: 40 },
    );
  });

  it('loads every valid file at once if a tenth of 300 are bad', () => {
    const group = new Group();
    group.offer(createFiles(300, (index) => (index % 10 === 3 ? 'bad' : 'good')));
    expect(group.loaded.size).toBe(270);
  });

  it('backs off if all files of a resource are bad, and does not delay another resource', () => {
    const group = new Group();
    group.offer({ ...createFiles(1_000, () => 'bad'), 'upstreams/web': 'good' });
    expect(group.loaded).toEqual(new Map([['upstreams/web', 'good']]));
    expect(group.failuresMs.length).toBeLessThanOrEqual(2 + 2 * (1 + SAMPLES_MAX));
    const immediate = group.failuresMs.length;
    group.wait(DAY_MS);
    expect(group.failuresMs.length - immediate).toBeLessThanOrEqual((6 + 24) * (1 + SAMPLES_MAX));
    expect(new Set(Array.from(listStatuses(group.state, POLICY).values(), ({ kind }) => kind))).toEqual(
      new Set(['failed']),
    );
  });

  it.each([
    [50, 300],
    [2_000, 12_000],
    [20_000, 15_000],
  ])('pauses after a failure whose reloads take %i ms, but loads new changes', (reloadMs, pauseMs) => {
    const group = new Group();
    group.reloadMs = reloadMs;
    group.offer({ 'a/x': 'bad', 'b/x': 'good' });
    expect(group.failuresMs).toEqual([0]);
    expect(findNextTickMs(group.state, POLICY, group.nowMs) - group.nowMs).toBe(pauseMs);
    group.offer({ 'c/x': 'good' });
    expect(group.loaded.has('c/x')).toBe(true);
    group.wait(2 * pauseMs + 3 * reloadMs);
    expect(group.loaded.has('b/x')).toBe(true);
  });

  it.each([1, 6, 12, 30])(
    'loads valid files at once, with few failures, if a shared key changes %i bad ones',
    (bad) => {
      const group = new Group();
      const change = (version: number, count: number) =>
        group.offer(createFiles(count, (index) => `${index < bad ? 'bad' : 'good'} ${version}`));
      change(0, bad);
      for (let version = 1; version <= 10; version++) {
        group.wait(5_000);
        const failures = group.failuresMs.length;
        change(version, bad + 3);
        expect([...group.loaded.values()]).toEqual(Array(3).fill(`good ${version}`));
        expect(group.failuresMs.length - failures).toBeLessThanOrEqual(1 + SAMPLES_MAX);
      }
      group.offer({ 'sites/0': 'corrected' });
      expect(group.loaded.get('sites/0')).toBe('corrected');
    },
  );

  it('makes progress while a shared key changes faster than a reload fails', () => {
    const group = new Group();
    group.reloadMs = 500;
    for (let version = 0; version < 60; version++) {
      group.offer(createFiles(16, (index) => `${index % 4 === 0 ? 'bad' : 'good'} ${version}`));
      group.wait(1_000);
    }
    expect([...group.loaded.values()]).toEqual(Array(12).fill('good 59'));
  });

  it('loads the valid files although each file has a key of its own that changes during every reload', async () => {
    const file = fc.record({ resource: fc.nat(2), isBad: fc.boolean(), isEdit: fc.boolean() });
    await fc.assert(
      fc.property(fc.array(file, { minLength: 2, maxLength: 5 }), fc.integer({ min: 1, max: 5 }), (files, seconds) => {
        const group = new Group();
        group.reloadMs = 500;
        for (let version = 0; version < 60; version++) {
          // Keeps the machine from acting between the changes, as a slow reload would.
          group.state = { ...group.state, isClosed: true };
          for (const [index, { resource, isBad, isEdit }] of files.entries()) {
            const content = `${isBad ? 'bad' : 'good'} ${version}:/key/${index}`;
            group.offer({ [`${resource}/${index}`]: content }, isEdit ? `edit ${index}` : undefined, 'old 0');
          }
          group.state = { ...group.state, isClosed: false };
          group.run({ kind: 'tick' });
          group.wait(seconds * 1_000);
        }
        const versions = [...group.loaded.values()].map((id) => Number(/\d+/.exec(id)![0]));
        expect(versions.filter((version) => version >= 30)).toHaveLength(files.filter(({ isBad }) => !isBad).length);
      }),
    );
  });

  /** Changes every file each 5 s, and returns how many changes it takes until `isDone`. */
  function changeUntil(group: Group, isBad: (index: number) => boolean, isDone: () => boolean): number {
    for (let count = 0; count < 100; count++) {
      if (isDone()) return count;
      group.offer(createFiles(16, (index) => `${isBad(index) ? 'bad' : 'good'} ${group.nowMs}`));
      group.wait(5_000);
    }
    return Number.POSITIVE_INFINITY;
  }

  it.each([0, 5, 15])('finds valid file %i among 15 bad ones with a step per change', (valid) => {
    const group = new Group();
    group.reloadMs = 500;
    const count = changeUntil(
      group,
      (index) => index !== valid,
      () => group.loaded.size > 0,
    );
    expect(count).toBeLessThanOrEqual(18);
  });

  it.each([0, 5, 15])('tries corrected file %i on its own, although a shared key changes before its turn', (fixed) => {
    const group = new Group();
    group.reloadMs = 500;
    changeUntil(
      group,
      () => true,
      () => group.nowMs > 30_000,
    );
    // Keeps the machine from acting on the correction, as a slow reload would.
    group.state = { ...group.state, isClosed: true };
    group.offer({ [`sites/${fixed}`]: 'corrected' });
    group.state = { ...group.state, isClosed: false };
    expect(
      changeUntil(
        group,
        (index) => index !== fixed,
        () => group.loaded.size > 0,
      ),
    ).toBeLessThanOrEqual(3);
  });

  it.each([
    ['were added', () => ''],
    ['have keys of their own', (index: number) => `/own/${index}`],
  ])('loads the files that a shared key has changed, although 100 bad ones %s', (_name, findTrigger) => {
    const group = new Group();
    group.offer(createFiles(104, (index) => (index % 26 === 0 ? 'good:/shared' : `bad:${findTrigger(index)}`)));
    expect(group.loaded.size).toBe(4);
  });

  it('loads a correction that arrives together with a change of a shared key', () => {
    const group = new Group();
    group.offer(createFiles(100, () => 'bad 1:/shared'));
    group.offer(createFiles(100, (index) => (index === 17 ? 'good:/own,/shared' : 'bad 2:/shared')));
    expect([...group.loaded.keys()]).toEqual(['sites/17']);
  });

  it('reports the failure during a pause, and loads a correction at once', () => {
    const group = new Group();
    group.reloadMs = 2_000;
    group.offer({ 'a/x': 'bad', 'b/x': 'good' });
    expect(listStatuses(group.state, POLICY).get('b/x')).toMatchObject({ kind: 'bisecting', retryMs: 16_000 });
    group.offer({ 'a/x': 'corrected' });
    expect(group.loaded.get('a/x')).toBe('corrected');
  });

  it('keeps reporting the failure while changed suspects are tried', () => {
    const group = new Group();
    group.reloadMs = 2_000;
    group.offer(createFiles(8, () => 'bad 1'));
    group.state = { ...group.state, isClosed: true };
    group.offer(createFiles(8, () => 'bad 2'));
    const status = { kind: 'bisecting', failure: { message: 'rejected' } };
    expect([...listStatuses(group.state, POLICY).values()]).toMatchObject(Array(8).fill(status));
  });

  it('keeps files that failed in an earlier run apart, whether or not they have changed', () => {
    const group = new Group();
    const options = { rollback: true, checksInPlace: false, minReloadIntervalMs: 0 };
    const offer = (set: string, id: string, rejection?: 'same' | 'changed') => {
      const candidates = [{ set, resource: 'sites', id, edit: undefined }];
      const failure = { stage: 'reload', message: 'rejected', hasDied: false } as const;
      const rejections = rejection && [{ candidate: candidates[0]!, isSame: rejection === 'same', failure }];
      return { set, options, candidates, rejections };
    };
    const listBad = (kind: 'same' | 'changed') => Array.from({ length: 30 }, (_, i) => offer(kind + i, 'bad', kind));
    group.run({ kind: 'offer', offers: [...listBad('same'), ...listBad('changed'), offer('valid', 'good')] });
    expect(group.failuresMs).toEqual([]);
    group.wait(10_000);
    expect(group.loaded).toEqual(new Map([['valid', 'good']]));
  });

  it('retries files that depend on each other together', () => {
    let isBusy = true;
    const group = new Group((files) => files.size === 0 || (files.size === 2 && !isBusy));
    group.offer({ 'a/x': 'new', 'b/x': 'new' });
    isBusy = false;
    expect(group.loaded.size).toBe(0);
    group.wait(SLOW_BACKOFF.minMs);
    expect(group.loaded.size).toBe(2);
  });
});

it('loads a certificate and its key that were published one after the other', () => {
  const group = new Group((files) => files.get('cert/x') === files.get('key/x'));
  group.offer({ 'cert/x': '1', 'key/x': '1' });
  group.offer({ 'cert/x': '2' });
  group.wait(5_000);
  group.offer({ 'key/x': '2' });
  group.wait(SLOW_BACKOFF.minMs);
  expect([...group.loaded.values()]).toEqual(['2', '2']);
});

it('retries a file that was rejected by accident, although a bad neighbor keeps changing', () => {
  let isBusy = true;
  const group = new Group((files) => hasNoBadFile(files) && !(isBusy && files.has('a/x')));
  group.reloadMs = 500;
  group.offer({ 'a/x': 'good' });
  isBusy = false;
  for (let version = 0; group.nowMs < SLOW_BACKOFF.minMs + 10_000; version++) group.offer({ 'b/x': `bad ${version}` });
  expect(group.loaded.get('a/x')).toBe('good');
});

it("delays the retry after a rollback by the host's jitter", () => {
  const group = new Group();
  group.offer({ 'a/x': 'bad' });
  expect(findNextTickMs(group.state, { ...POLICY, rollbackJitterMs: 7_000 }, 0)).toBe(SLOW_BACKOFF.minMs + 7_000);
});

describe('a rejected edit', () => {
  it('is tried at most once a minute, however often its keys change and files are added', () => {
    const group = new Group();
    group.offer({ 'sites/0': 'bad' }, 'edit');
    for (let second = 1; second < 60; second++) {
      group.wait(1_000);
      group.offer({ 'sites/0': `bad${second}`, [`sites/${second}`]: 'bad' }, 'edit');
    }
    expect(group.failuresMs).toEqual([0]);
    expect([...group.loaded.values()]).toEqual(Array(60).fill('old'));
    group.offer(
      createFiles(60, () => 'good'),
      'edit',
    );
    group.wait(1_000);
    expect([...group.loaded.values()]).toEqual(Array(60).fill('good'));
  });
});

describe('an outage', () => {
  it.each([true, false])('ends with the fallback if the edit and the previous file fail (rollback: %s)', (rollback) => {
    const group = new Group(hasNoBadFile, { rollback, isHarmful: false });
    group.loaded = new Map([['a/x', 'bad previous']]);
    group.offer({ 'a/x': 'bad edit' }, 'edit', 'bad value');
    group.wait(60_000);
    expect(group.failuresMs.filter((atMs) => atMs > 0)).toEqual([1, 3, 7, 15, 15, 31].map((s) => s * 1_000));
    group.offer({ 'a/x': 'bad edit 2' }, 'edit', 'good');
    expect(group.loaded.get('a/x')).toBe('good');
    expect(listStatuses(group.state, POLICY).get('a/x')?.kind).toBe('fallback');
  });

  it.each([
    [false, [0, 1_000, 3_000, 7_000, 15_000, 31_000, 61_000]],
    [true, [0, 60_000]],
  ])('is retried with backoff (harmful: %s), and at once when the service is replaced', (isHarmful, expected) => {
    const group = new Group(hasNoBadFile, { rollback: false, isHarmful });
    group.offer({ 'a/x': 'bad' });
    group.wait(70_000);
    group.run({ kind: 'service-replaced' });
    expect(group.failuresMs).toEqual([...expected, 70_000]);
  });
});

describe('a service that is down', () => {
  function createGroup(accepts = hasNoBadFile): Group {
    const group = new Group(accepts);
    group.offer({ 'a/x': 'old' });
    return group;
  }

  it('gets the new files, and the previous ones are tried only now and then', () => {
    let isDown = false;
    const attempts: (string | undefined)[] = [];
    const group = createGroup((files) => {
      if (isDown) attempts.push(files.get('a/x'));
      return !isDown;
    });
    isDown = true;
    group.offer({ 'a/x': 'new' });
    expect(group.readFile('a/x')).toBe('new');
    group.wait(20_000);
    expect(attempts).toEqual(['new', 'old', 'new', 'new', 'new', 'new', 'old']);
    expect(group.readFile('a/x')).toBe('new');
    isDown = false;
    group.wait(POLICY.fastBackoff.maxMs);
    expect(group.loaded.get('a/x')).toBe('new');
  });

  it.each([
    ['rejected', 'bad'],
    ['died of', 'fatal'],
  ])('does not get the file that it %s, but gets its correction', (_name, content) => {
    const group: Group = createGroup((files) => {
      if (files.get('a/x') !== 'fatal') return hasNoBadFile(files);
      group.isRunning = false;
      return false;
    });
    group.offer({ 'a/x': content });
    group.isRunning = false;
    for (let minute = 0; minute < 180; minute++) {
      expect(group.readFile('a/x')).toBe('old');
      group.wait(60_000);
    }
    group.offer({ 'a/x': 'bad, with another upstream', 'b/x': 'new' });
    group.wait(60_000);
    expect([group.readFile('a/x'), group.readFile('b/x')]).toEqual(['old', undefined]);
    group.offer({ 'a/x': 'corrected' });
    expect([group.readFile('a/x'), group.readFile('b/x')]).toEqual(['corrected', 'new']);
  });

  it('is not given the file that it has died of again', () => {
    const group: Group = createGroup((files) => {
      if (files.get('a/x') === 'fatal') group.isRunning = false;
      return files.get('a/x') !== 'fatal';
    });
    group.offer({ 'a/x': 'fatal' });
    group.isRunning = true;
    group.wait(DAY_MS);
    expect([group.isRunning, group.readFile('a/x')]).toEqual([true, 'old']);
    expect(listStatuses(group.state, POLICY).get('a/x')).toMatchObject({ kind: 'failed', retryMs: Infinity });
  });

  it('gets the changes that were held back soon after it returns', () => {
    const group = createGroup((files) => files.get('a/x') !== 'uses b' || files.has('b/x'));
    group.offer({ 'a/x': 'uses b' });
    group.isRunning = false;
    group.offer({ 'b/x': 'new' });
    group.wait(DAY_MS);
    group.isRunning = true;
    group.wait(SLOW_BACKOFF.minMs + POLICY.fastBackoff.maxMs);
    expect(Object.fromEntries(group.loaded)).toEqual({ 'a/x': 'uses b', 'b/x': 'new' });
  });
});

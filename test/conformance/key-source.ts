import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { KeySource, KeySourceFactory } from '../../confd/keys/key-source.ts';
import { silentLogger } from '../../lib/log/log.ts';

/** A backend whose content is controlled by the test. */
export interface KeySourceFixture {
  readonly open: KeySourceFactory;
  /** Replaces all keys with `pairs`. */
  fill(pairs: Readonly<Record<string, string | Uint8Array>>): Promise<void>;
  /** Tears down the backend. Its key sources must already be closed. */
  close(): Promise<void>;
}

/**
 * Conformance suite that every KeySource backend must pass. Set `isStatic` if the content cannot change while the
 * renderer runs.
 */
export function keySourceConformance(
  name: string,
  createFixture: () => Promise<KeySourceFixture>,
  isStatic = false,
): void {
  describe(`${name}: the key source contract`, () => {
    const pollOptions = { timeout: 30_000 };
    const neverAborted = new AbortController().signal;
    let fixture: KeySourceFixture;
    let source: KeySource;
    const seen: string[] = [];

    beforeEach(async () => {
      fixture = await createFixture();
    });
    afterEach(async () => {
      await source?.close();
      await fixture.close();
    });

    function open(scopes: readonly string[], watch = true): void {
      source = fixture.open(silentLogger, { watch });
      seen.length = 0;
      source.onChange((changes) => seen.push(...changes.map(({ key }) => key)));
      source.setScopes(scopes);
    }
    const readContent = () =>
      Object.fromEntries([...source.tree.keysUnder('')].sort().map((key) => [key, source.tree.node(key)?.value]));
    const awaitSnapshot = (scopes: readonly string[]) => source.snapshot(scopes, neverAborted, readContent);

    it('loads the keys in its scopes, matching whole path segments only', async () => {
      await fixture.fill({ '/app/a': '1', '/app/b/c': '2', '/apps/x': '3', '/other': '4' });
      open(['/app']);
      expect(await awaitSnapshot(['/app'])).toEqual({ '/app/a': '1', '/app/b/c': '2' });
      expect(source.revisionOf(['/app'])).toBeGreaterThan(0);
    });

    it('loads every key for the empty scope', async () => {
      await fixture.fill({ '/app/a': '1', '/other': '2' });
      open(['']);
      expect(await awaitSnapshot([''])).toMatchObject({ '/app/a': '1', '/other': '2' });
    });

    it('adds and removes scopes', async () => {
      await fixture.fill({ '/a/1': 'x', '/b/1': 'y' });
      open(['/a']);
      expect(await awaitSnapshot(['/a'])).toEqual({ '/a/1': 'x' });
      source.setScopes(['/b']);
      expect(await awaitSnapshot(['/b'])).toEqual({ '/b/1': 'y' });
      source.setScopes(['/a', '/b']);
      expect(await awaitSnapshot(['/a', '/b'])).toEqual({ '/a/1': 'x', '/b/1': 'y' });
    });

    it('reloads on refresh() when not watching', async () => {
      await fixture.fill({ '/app/a': '1' });
      open(['/app'], false);
      await source.refresh(neverAborted);
      expect(await awaitSnapshot(['/app'])).toEqual({ '/app/a': '1' });
      if (isStatic) return;
      await fixture.fill({ '/app/b': '2' });
      await source.refresh(neverAborted);
      expect(readContent()).toEqual({ '/app/b': '2' });
    });

    it('stops waiting when aborted', async () => {
      open([]);
      const stop = new AbortController();
      const waiting = source.snapshot(['/never/asked/for'], stop.signal, readContent);
      stop.abort(new Error('enough'));
      await waiting.then(
        (found) => expect(found).toEqual({}),
        (error) => expect(error).toEqual(new Error('enough')),
      );
    });

    it.skipIf(isStatic)('watches for changes and reports only actual changes', async () => {
      await fixture.fill({ '/app/a': '1', '/app/b': '1', '/app/c': '1' });
      open(['/app']);
      await awaitSnapshot(['/app']);
      seen.length = 0;
      const before = source.revisionOf(['/app'])!;
      await fixture.fill({ '/app/a': '1', '/app/b': '2', '/app/d': '1', '/elsewhere': '1' });
      await expect.poll(readContent, pollOptions).toEqual({ '/app/a': '1', '/app/b': '2', '/app/d': '1' });
      expect([...new Set(seen)].sort()).toEqual(['/app/b', '/app/c', '/app/d']);
      await expect.poll(() => source.revisionOf(['/app']), pollOptions).toBeGreaterThan(before);
    });

    it.skipIf(isStatic)('preserves the bytes of a value', async () => {
      const bytes = Uint8Array.of(0xff, 0, 0x0a);
      await fixture.fill({ '/app/bytes': bytes, '/app/text': 'é😀\r\n' });
      open(['/app']);
      const found = await awaitSnapshot(['/app']);
      expect(Buffer.from(found['/app/bytes'] as Uint8Array)).toEqual(Buffer.from(bytes));
      expect(found['/app/text']).toBe('é😀\r\n');
    });
  });
}

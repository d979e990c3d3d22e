import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { KeySource, OpenKeys } from '../../confd/keys/key-source.ts';
import { silentLogger } from '../../lib/host/log.ts';

/** A backend whose content is controlled by the test. */
export interface KeyPlace {
  readonly open: OpenKeys;
  /** Replaces all keys with `pairs`. */
  fill(pairs: Readonly<Record<string, string | Uint8Array>>): Promise<void>;
  /** Tears down the backend. Its key sources must already be closed. */
  close(): Promise<void>;
}

/**
 * Conformance suite that every KeySource backend must pass. Set `isStatic` if the content cannot change while the
 * renderer runs.
 */
export function keySourceConformance(name: string, makePlace: () => Promise<KeyPlace>, fixed = false): void {
  describe(`${name}: the key source contract`, () => {
    const soon = { timeout: 30_000 };
    const never = new AbortController().signal;
    let place: KeyPlace;
    let source: KeySource;
    const seen: string[] = [];

    beforeEach(async () => {
      place = await makePlace();
    });
    afterEach(async () => {
      await source?.close();
      await place.close();
    });

    function open(scopes: readonly string[], watch = true): void {
      source = place.open(silentLogger, { watch });
      seen.length = 0;
      source.onChange((changes) => seen.push(...changes.map(({ key }) => key)));
      source.setScopes(scopes);
    }
    const content = () =>
      Object.fromEntries([...source.tree.keysUnder('')].sort().map((key) => [key, source.tree.node(key)?.value]));
    const loaded = (scopes: readonly string[]) => source.snapshot(scopes, never, content);

    it('loads the keys in its scopes, matching whole path segments only', async () => {
      await place.fill({ '/app/a': '1', '/app/b/c': '2', '/apps/x': '3', '/other': '4' });
      open(['/app']);
      expect(await loaded(['/app'])).toEqual({ '/app/a': '1', '/app/b/c': '2' });
      expect(source.revisionOf(['/app'])).toBeGreaterThan(0);
    });

    it('loads every key for the empty scope', async () => {
      await place.fill({ '/app/a': '1', '/other': '2' });
      open(['']);
      expect(await loaded([''])).toMatchObject({ '/app/a': '1', '/other': '2' });
    });

    it('adds and removes scopes', async () => {
      await place.fill({ '/a/1': 'x', '/b/1': 'y' });
      open(['/a']);
      expect(await loaded(['/a'])).toEqual({ '/a/1': 'x' });
      source.setScopes(['/b']);
      expect(await loaded(['/b'])).toEqual({ '/b/1': 'y' });
      source.setScopes(['/a', '/b']);
      expect(await loaded(['/a', '/b'])).toEqual({ '/a/1': 'x', '/b/1': 'y' });
    });

    it('reloads on refresh() when not watching', async () => {
      await place.fill({ '/app/a': '1' });
      open(['/app'], false);
      await source.refresh(never);
      expect(await loaded(['/app'])).toEqual({ '/app/a': '1' });
      if (fixed) return;
      await place.fill({ '/app/b': '2' });
      await source.refresh(never);
      expect(content()).toEqual({ '/app/b': '2' });
    });

    it('stops waiting when aborted', async () => {
      open([]);
      const stop = new AbortController();
      const waiting = source.snapshot(['/never/asked/for'], stop.signal, content);
      stop.abort(new Error('enough'));
      await waiting.then(
        (found) => expect(found).toEqual({}),
        (error) => expect(error).toEqual(new Error('enough')),
      );
    });

    it.skipIf(fixed)('watches for changes and reports only actual changes', async () => {
      await place.fill({ '/app/a': '1', '/app/b': '1', '/app/c': '1' });
      open(['/app']);
      await loaded(['/app']);
      seen.length = 0;
      const before = source.revisionOf(['/app'])!;
      await place.fill({ '/app/a': '1', '/app/b': '2', '/app/d': '1', '/elsewhere': '1' });
      await expect.poll(content, soon).toEqual({ '/app/a': '1', '/app/b': '2', '/app/d': '1' });
      expect([...new Set(seen)].sort()).toEqual(['/app/b', '/app/c', '/app/d']);
      await expect.poll(() => source.revisionOf(['/app']), soon).toBeGreaterThan(before);
    });

    it.skipIf(fixed)('preserves the bytes of a value', async () => {
      const bytes = Uint8Array.of(0xff, 0, 0x0a);
      await place.fill({ '/app/bytes': bytes, '/app/text': 'é😀\r\n' });
      open(['/app']);
      const found = await loaded(['/app']);
      expect(Buffer.from(found['/app/bytes'] as Uint8Array)).toEqual(Buffer.from(bytes));
      expect(found['/app/text']).toBe('é😀\r\n');
    });
  });
}

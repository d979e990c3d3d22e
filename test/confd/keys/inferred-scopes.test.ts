import { describe, expect, it } from 'vitest';
import { INFERRED_PATHS_MAX, InferredScopes } from '../../../confd/keys/inferred-scopes.ts';

/** Loads and reads the keys in one render. */
function render(scopes: InferredScopes, paths: readonly string[]): void {
  scopes.beginRender();
  for (const path of paths) {
    scopes.add({ path, isDirectory: false });
    scopes.require({ path, isDirectory: false });
  }
}

describe('InferredScopes', () => {
  it('keeps the paths of the last successful render, but not those of earlier failures', () => {
    const scopes = new InferredScopes();
    render(scopes, ['/good']);
    scopes.recordSuccess();
    for (const path of ['/bad1', '/bad2']) {
      render(scopes, [path]);
      scopes.settle();
    }
    expect(scopes.singleKeys).toEqual(['/good', '/bad2']);
  });

  it('limits the paths of one render, except under a listed directory', () => {
    const scopes = new InferredScopes();
    const paths = Array.from({ length: INFERRED_PATHS_MAX + 1 }, (_, index) => `/a/${index}`);
    expect(() => render(scopes, paths)).toThrow(`more than ${INFERRED_PATHS_MAX} separate keys`);
    scopes.beginRender();
    scopes.add({ path: '/a', isDirectory: true });
    scopes.require({ path: '/a', isDirectory: true });
    for (const path of paths) scopes.require({ path, isDirectory: false });
    scopes.settle();
    expect([scopes.directories, scopes.singleKeys]).toEqual([['/a'], []]);
  });
});

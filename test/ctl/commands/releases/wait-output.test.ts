import { expect, it } from 'vitest';
import { explainFailure, type WaitResult } from '../../../../ctl/commands/releases/wait-output.ts';
import type { ReleaseState } from '../../../../model/releases/state.ts';

function explainReloadFailure(outcome: string): string | undefined {
  const verdict = { kind: 'rejected', instance: 'web-1', why: `reload: exit status 1; ${outcome}` } as const;
  const state = { prefix: '/config/shop/', current: 2, latest: 2 } as unknown as ReleaseState;
  return explainFailure({ verdict, state, release: 2, awaited: [], lost: [], denied: [] } as WaitResult);
}

it('reports a rolled-back reload as a rejection', () => {
  expect(explainReloadFailure('rolled back to the previous files')).toMatch(/^web-1 rejected the change:.*To undo/s);
});

it('does not blame the change for a service that is down', () => {
  const message = explainReloadFailure('the previous files do not work either');
  expect(message).toMatch(/^web-1 cannot reload its service:/);
  expect(message).not.toMatch(/rejected|undo|rollback/);
});

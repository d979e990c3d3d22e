import { describe, expect, it } from 'vitest';
import { REFUSED_MAX_MS, REFUSED_MIN_MS, Refusals } from '../../../confd/reload/refusals.ts';
import { type Phase, type Reload, type ReloadEvent, ReloadState } from '../../../confd/reload/reload-state.ts';

/** Event sequences that lead to each phase, including variants with a pending reload where possible. */
const WAYS: Readonly<Record<string, readonly ReloadEvent[]>> = {
  waiting: [],
  wanted: ['want'],
  'wanted, reload due': ['want', 'write', 'want'],
  'wanted, reload running': ['want', 'write', 'want', 'begin'],
  staged: ['want', 'stage'],
  'staged, reload due': ['want', 'write', 'want', 'stage'],
  'written, reload due': ['want', 'stage', 'write'],
  'written, reload running': ['want', 'stage', 'write', 'begin'],
  loaded: ['want', 'stage', 'write', 'begin', 'load'],
  'restored, reload due': ['want', 'stage', 'write', 'begin', 'fail', 'restore'],
  'restored, reload running': ['want', 'stage', 'write', 'begin', 'fail', 'restore', 'begin'],
  refused: ['want', 'stage', 'write', 'begin', 'fail', 'restore', 'begin', 'load'],
};

function stateAfter(events: readonly ReloadEvent[]): ReloadState {
  const state = new ReloadState();
  for (const event of events) state.step(event);
  return state;
}

const nameOf = (phase: Phase, reload: Reload) => (reload === 'none' ? phase : `${phase}, reload ${reload}`);

describe("a target's reload state", () => {
  it.each(Object.entries(WAYS))('reaches "%s" through its event sequence', (name, way) => {
    const { phase, reload } = stateAfter(way);
    expect(nameOf(phase, reload)).toBe(name);
  });

  it.each([
    // A render produces a new version. A pending reload stays pending.
    ['waiting', 'want', 'wanted'],
    ['loaded', 'want', 'wanted'],
    ['refused', 'want', 'wanted'],
    ['written, reload due', 'want', 'wanted, reload due'],
    // The file is checked and replaced, unless it already has the desired content.
    ['wanted', 'stage', 'staged'],
    ['wanted, reload due', 'stage', 'staged, reload due'],
    ['loaded', 'stage', 'staged'],
    ['refused', 'stage', 'staged'],
    ['staged', 'drop', 'wanted'],
    ['staged, reload due', 'drop', 'wanted, reload due'],
    ['loaded', 'drop', 'loaded'],
    ['staged', 'write', 'written, reload due'],
    ['wanted, reload running', 'write', 'written, reload due'],
    ['staged', 'match', 'loaded'],
    ['wanted', 'match', 'loaded'],
    // The service loads the file on disk, which may be older than the desired version.
    ['written, reload due', 'begin', 'written, reload running'],
    ['loaded', 'begin', 'loaded'],
    ['written, reload running', 'load', 'loaded'],
    ['wanted, reload running', 'load', 'wanted'],
    ['written, reload running', 'fail', 'written, reload due'],
    ['written, reload due', 'load', 'written, reload due'],
    // The previous file is restored, and the next reload shows whether the file or the service was at fault.
    ['written, reload due', 'restore', 'restored, reload due'],
    ['wanted, reload due', 'restore', 'wanted, reload due'],
    ['restored, reload running', 'load', 'refused'],
    ['restored, reload running', 'fail', 'wanted, reload due'],
  ] as const)('%s --%s--> %s', (from, event, to) => {
    const state = stateAfter(WAYS[from]!);
    state.step(event);
    expect(nameOf(state.phase, state.reload)).toBe(to);
  });

  it('does not change when a render produces the same version', () => {
    const state = new ReloadState();
    state.want('a');
    state.step('match');
    state.want('a');
    expect(state.phase).toBe('loaded');
    state.want('b');
    expect(state.phase).toBe('wanted');
  });

  it('requires another reload for a file written during a reload', () => {
    const state = stateAfter(['want', 'write', 'begin', 'want', 'stage', 'write', 'load']);
    expect(nameOf(state.phase, state.reload)).toBe('written, reload due');
  });
});

describe('rejected files', () => {
  const error = new Error('x');

  it('are retried with increasing backoff, up to a limit', () => {
    const refusals = new Refusals();
    refusals.refuseKeys('a', 0);
    expect(refusals.mustWait('a', REFUSED_MIN_MS - 1)).toBe(true);
    expect(refusals.mustWait('a', REFUSED_MIN_MS)).toBe(false);
    refusals.refuseKeys('a', 0);
    expect(refusals.mustWait('a', REFUSED_MIN_MS * 2 - 1)).toBe(true);
    for (let i = 0; i < 20; i++) refusals.refuseKeys('a', 0);
    expect(refusals.mustWait('a', REFUSED_MAX_MS - 1)).toBe(true);
    expect(refusals.mustWait('a', REFUSED_MAX_MS)).toBe(false);
  });

  it('are retried immediately if their content changes or the service has loaded other files', () => {
    const refusals = new Refusals();
    refusals.refuseKeys('a', 0);
    expect(refusals.mustWait('b', 0)).toBe(false);
    refusals.load(true);
    expect(refusals.mustWait('a', 0)).toBe(false);
  });

  it('are not rolled back again if the service cannot load the previous files either', () => {
    const refusals = new Refusals();
    refusals.blameService('a');
    expect(refusals.isServiceToBlame('a')).toBe(true);
    expect(refusals.isServiceToBlame('b')).toBe(false);
    refusals.load(false);
    expect(refusals.isServiceToBlame('a')).toBe(false);
  });

  it('from a new template leave the accepted template in use', () => {
    const refusals = new Refusals();
    expect(refusals.prefersAccepted(['new'], 'a', 0)).toBe(false);
    refusals.refuseTemplates(['new'], 'a', error, 0);
    refusals.load(false);
    expect(refusals.prefersAccepted(['new'], 'a', REFUSED_MIN_MS - 1)).toBe(true);
    expect(refusals.prefersAccepted(['new'], 'a', REFUSED_MIN_MS)).toBe(false);
    refusals.load(true);
    expect(refusals.prefersAccepted(['new'], 'a', 0)).toBe(false);
  });

  it('from a new template are retried after a minute if the keys change, and immediately if the template changes', () => {
    const refusals = new Refusals();
    for (let i = 0; i < 5; i++) refusals.refuseTemplates(['new'], 'a', error, 0);
    expect(refusals.prefersAccepted(['new'], 'a', REFUSED_MIN_MS)).toBe(true);
    expect(refusals.prefersAccepted(['new'], 'b', REFUSED_MIN_MS - 1)).toBe(true);
    expect(refusals.prefersAccepted(['new'], 'b', REFUSED_MIN_MS)).toBe(false);
    expect(refusals.prefersAccepted(['newer'], 'b', 0)).toBe(false);
  });
});

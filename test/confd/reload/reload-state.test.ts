import { describe, expect, it } from 'vitest';
import {
  REJECTION_BACKOFF_MS_MAX,
  REJECTION_BACKOFF_MS_MIN,
  RejectionTracker,
} from '../../../confd/reload/rejections.ts';
import { type Phase, type Reload, type ReloadEvent, ReloadState } from '../../../confd/reload/reload-state.ts';

/** Event sequences that lead to each phase, including variants with a pending reload where possible. */
const EVENT_SEQUENCES: Readonly<Record<string, readonly ReloadEvent[]>> = {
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

function replayEvents(events: readonly ReloadEvent[]): ReloadState {
  const state = new ReloadState();
  for (const event of events) state.step(event);
  return state;
}

const formatState = (phase: Phase, reload: Reload) => (reload === 'none' ? phase : `${phase}, reload ${reload}`);

describe("a target's reload state", () => {
  it.each(Object.entries(EVENT_SEQUENCES))('reaches "%s" through its event sequence', (name, events) => {
    const { phase, reload } = replayEvents(events);
    expect(formatState(phase, reload)).toBe(name);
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
    const state = replayEvents(EVENT_SEQUENCES[from]!);
    state.step(event);
    expect(formatState(state.phase, state.reload)).toBe(to);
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
    const state = replayEvents(['want', 'write', 'begin', 'want', 'stage', 'write', 'load']);
    expect(formatState(state.phase, state.reload)).toBe('written, reload due');
  });
});

describe('rejected files', () => {
  const error = new Error('x');

  it('are retried with increasing backoff, up to a limit', () => {
    const rejections = new RejectionTracker();
    rejections.recordKeyRejection('a', 0);
    expect(rejections.findRetryMs('a')).toBe(REJECTION_BACKOFF_MS_MIN);
    rejections.recordKeyRejection('a', 0);
    expect(rejections.findRetryMs('a')).toBe(REJECTION_BACKOFF_MS_MIN * 2);
    for (let i = 0; i < 20; i++) rejections.recordKeyRejection('a', 0);
    expect(rejections.findRetryMs('a')).toBe(REJECTION_BACKOFF_MS_MAX);
  });

  it('are retried immediately if their content changes or the service has loaded other files', () => {
    const rejections = new RejectionTracker();
    rejections.recordKeyRejection('a', 0);
    expect(rejections.findRetryMs('b')).toBe(0);
    rejections.recordLoad(true);
    expect(rejections.findRetryMs('a')).toBe(0);
  });

  it('are not rolled back again if the service cannot load the previous files either', () => {
    const rejections = new RejectionTracker();
    rejections.recordServiceFailure('a');
    expect(rejections.isServiceAtFault('a')).toBe(true);
    expect(rejections.isServiceAtFault('b')).toBe(false);
    rejections.recordLoad(false);
    expect(rejections.isServiceAtFault('a')).toBe(false);
  });

  it('from a new template leave the accepted template in use', () => {
    const rejections = new RejectionTracker();
    expect(rejections.findTemplateRetryMs(['new'], 'a')).toBe(0);
    rejections.recordTemplateRejection(['new'], 'a', error, 0);
    rejections.recordLoad(false);
    expect(rejections.findTemplateRetryMs(['new'], 'a')).toBe(REJECTION_BACKOFF_MS_MIN);
    rejections.recordLoad(true);
    expect(rejections.findTemplateRetryMs(['new'], 'a')).toBe(0);
  });

  it('are retried after a minute if the keys change, and immediately if the new template that produced them changes', () => {
    const rejections = new RejectionTracker();
    for (let i = 0; i < 5; i++) rejections.recordTemplateRejection(['new'], 'a', error, 0);
    expect(rejections.findTemplateRetryMs(['new'], 'a')).toBe(REJECTION_BACKOFF_MS_MIN * 16);
    expect(rejections.findTemplateRetryMs(['new'], 'b')).toBe(REJECTION_BACKOFF_MS_MIN);
    expect(rejections.findTemplateRetryMs(['newer'], 'b')).toBe(0);
  });
});

import type { JSX } from 'preact';
import { mergeThreeWay } from '../../components/diff.ts';
import { DiffView, formatDiffStats, useDiff } from '../../components/diff-view.tsx';
import { findCommonFormat, fromEditorText, toEditorText, type ValueFormat } from '../../components/format.ts';
import type { EditorDraft } from '../../store/drafts.ts';
import type { Pair } from '../../store/keys.ts';
import { t } from '../../text/text.ts';
import type { OpenKey } from './open-key.ts';

export interface ConflictProps {
  readonly open: OpenKey;
  readonly draft: EditorDraft;
  /** The currently stored key-value pair, or undefined if the key was deleted. */
  readonly pair: Pair | undefined;
  readonly format: ValueFormat;
}

/**
 * Shown when the key changed during editing: both sets of changes since the common version, and the options to resolve
 * the conflict.
 */
export function Conflict({ open, draft, pair, format }: ConflictProps): JSX.Element {
  const values = [draft.base?.value ?? '', pair?.value ?? ''] as const;
  const common = findCommonFormat(format, ...values);
  const [base, theirs] = [toEditorText(values[0], common), toEditorText(values[1], common)];
  const mine = common === format ? draft.text : toEditorText(fromEditorText(draft.text, format) ?? '', common);
  const [theirDiff, myDiff] = [useDiff(base, theirs), useDiff(base, mine)];
  const merged = common === format ? mergeThreeWay(base, mine, theirs) : undefined;
  // Saving over a deletion restores the version that the draft was based on.
  const lease = pair === undefined && (draft.lease ?? '0') === '0' ? draft.base?.lease : draft.lease;
  // A press defers rendering, so `draft` may lack the last keystrokes.
  const resolve = (combine: (text: string) => string | undefined): void => {
    const latest = open.draft.value ?? draft;
    const text = combine(latest.text);
    if (text !== undefined) open.setDraft({ ...latest, text, format, base: pair, lease, sent: undefined });
  };
  return (
    <section class="before conflict" aria-label={t('Conflict')}>
      <div class="wrong" role="alert">
        <b>
          {pair === undefined
            ? t('The key was deleted while you were editing it.')
            : t('The key was modified at revision {n} while you were editing it.', { n: pair.modRevision })}
        </b>
      </div>
      <div class="sides">
        <div>
          <h3 class="cap">
            {t('Changes on the server')}{' '}
            <span class="soft">{theirDiff === undefined ? '' : formatDiffStats(theirDiff)}</span>
          </h3>
          <DiffView change={theirDiff} label={t('Changes on the server')} />
        </div>
        <div>
          <h3 class="cap">
            {t('Your changes')} <span class="soft">{myDiff === undefined ? '' : formatDiffStats(myDiff)}</span>
          </h3>
          <DiffView change={myDiff} label={t('Your changes')} />
        </div>
      </div>
      <div class="cap foot">
        <p class="soft">
          {merged === undefined
            ? t('The changes overlap and cannot be merged automatically.')
            : t('The changes do not overlap and can be merged.')}
        </p>
        <div class="acts">
          <button type="button" class="btn" onClick={() => open.setDraft(undefined)}>
            {t('Use theirs')}
          </button>
          <button
            type="button"
            class={merged === undefined ? 'btn main' : 'btn'}
            onClick={() => resolve((text) => text)}
          >
            {t('Keep mine')}
          </button>
          {merged === undefined ? null : (
            <button type="button" class="btn main" onClick={() => resolve((text) => mergeThreeWay(base, text, theirs))}>
              {t('Merge')}
            </button>
          )}
        </div>
      </div>
    </section>
  );
}

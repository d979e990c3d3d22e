/** Per-key diff between two releases. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { Values } from '../../model/releases/values.ts';
import { computeDiff } from '../components/diff.ts';
import { DiffLine } from '../components/diff-view.tsx';
import { type Bytes, toDisplayText, toText } from '../store/bytes.ts';
import { t } from '../text/text.ts';
import './differences.css';

/** Maximum number of keys to show diffs for. */
const KEYS_MAX = 100;

export interface DifferencesProps {
  readonly before: Values;
  readonly after: Values;
  /** Common key prefix, omitted from the displayed names. */
  readonly prefix: Bytes;
  readonly keys: readonly Bytes[];
}

export function Differences({ before, after, prefix, keys }: DifferencesProps): JSX.Element {
  if (keys.length === 0) return <p class="soft">{t('No differences.')}</p>;
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a region that scrolls must be reachable by keyboard
    <section class="code" tabIndex={0} aria-label={t('Changes')}>
      <div>
        {keys.slice(0, KEYS_MAX).map((key) => (
          <KeyDifference key={key} name={key.slice(prefix.length)} before={before.get(key)} after={after.get(key)} />
        ))}
        {keys.length > KEYS_MAX ? <span class="l gap">{t('{n} more', { n: keys.length - KEYS_MAX })}</span> : null}
      </div>
    </section>
  );
}

interface KeyDifferenceProps {
  readonly name: Bytes;
  /** Undefined if the key does not exist. */
  readonly before: Bytes | undefined;
  readonly after: Bytes | undefined;
}

function KeyDifference({ name, before, after }: KeyDifferenceProps): JSX.Element {
  const change = useMemo(() => {
    const [old, now] = [toText(before ?? ''), toText(after ?? '')];
    return old === undefined || now === undefined ? undefined : computeDiff(old, now);
  }, [before, after]);
  const changeLabel = before === undefined ? t('Created') : after === undefined ? t('Deleted') : '';
  return (
    <>
      <span class="l of-key">
        {toDisplayText(name)}
        {changeLabel === '' ? null : <small>{changeLabel}</small>}
      </span>
      {change === undefined ? (
        <span class="l gap">{t('The value has changed.')}</span>
      ) : (
        change.lines.map((line, i) => <DiffLine key={i} line={line} />)
      )}
    </>
  );
}

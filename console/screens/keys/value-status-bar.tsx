/** Status bar under the value: format, length, line endings, and validity. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { FORMAT_NAMES, FORMATS, type ValueFormat } from '../../components/format.ts';
import { Icon } from '../../components/icon.tsx';
import { detectLineEnding } from '../../components/line-ends.ts';
import { pluralize, t } from '../../text/text.ts';

export interface ValueStatusBarProps {
  readonly text: string;
  readonly format: ValueFormat;
  /** Validation error, if any. */
  readonly problem: string | undefined;
  /** Whether the format selector is locked. */
  readonly isFormatLocked: boolean;
  readonly isUnchanged: boolean;
  readonly onPick: (format: ValueFormat) => void;
}

export function ValueStatusBar({
  text,
  format,
  problem,
  isFormatLocked,
  isUnchanged,
  onPick,
}: ValueStatusBarProps): JSX.Element {
  const lineSummary = useMemo(() => (format === 'hex' ? undefined : describeLines(text)), [text, format]);
  return (
    <div class="foot soft">
      {problem === undefined ? null : (
        <span class="state warn" title={problem}>
          <Icon shape="fail" />
          <span class="clip">{t('Invalid: {reason}', { reason: problem })}</span>
        </span>
      )}
      {isFormatLocked ? (
        <span>{t(FORMAT_NAMES[format])}</span>
      ) : (
        <select
          class="quiet"
          aria-label={t('Format')}
          value={format}
          onChange={(event) => onPick(event.currentTarget.value as ValueFormat)}
        >
          {FORMATS.map((name) => (
            <option key={name} value={name}>
              {t(FORMAT_NAMES[name])}
            </option>
          ))}
        </select>
      )}
      <span>{lineSummary}</span>
      {isUnchanged ? (
        <button type="button" class="btn small" disabled>
          {t('Save')}
        </button>
      ) : null}
    </div>
  );
}

const LINE_ENDING_LABELS = { lf: '', crlf: 'CRLF', mixed: 'CRLF, LF' } as const;

function describeLines(text: string): string {
  const lines = text.split('\n').length - (text === '' || text.endsWith('\n') ? 1 : 0);
  const kind = LINE_ENDING_LABELS[detectLineEnding(text) ?? 'lf'];
  return [
    pluralize(lines, '{n} line', '{n} lines'),
    ...(kind === '' ? [] : [kind]),
    ...(text === '' ? [] : [text.endsWith('\n') ? t('trailing newline') : t('no trailing newline')]),
  ].join(t(', '));
}

/** Displays a file's state on disk and the reason for any failure. */
import type { JSX } from 'preact';
import { Icon, type Shape } from '../../components/icon.tsx';
import type { RenderedFile } from '../../fleet/files.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import { t } from '../../text/text.ts';

/** The labels here are translated by passing their values to `t`. */
const STATE_LABELS: Readonly<Record<string, readonly [Shape, string, string]>> = {
  failed: ['fail', 'Update failed', 'bad'],
  reload: ['fail', 'Reload failed', 'bad'],
  unreadable: ['fail', 'Status unreadable', 'warn'],
  differs: ['behind', 'Drifted', 'warn'],
  missing: ['behind', 'Missing', 'warn'],
  waiting: ['wait', 'Pending', ''],
};

/** Shows when the file was written, or its state if it is not up to date. */
export function FileState({ file }: { file: RenderedFile }): JSX.Element {
  const { state, refused, writtenAt } = file;
  if (state === 'ok') return <span>{writtenAt === undefined ? t('Never written') : formatPastTime(writtenAt)}</span>;
  const [shape, label, color] = STATE_LABELS[isReloadFailed(file) ? 'reload' : state]!;
  return (
    <span class={`state ${color}`} title={refused?.message}>
      <Icon shape={shape} />
      {t(label)}
    </span>
  );
}

/** Whether the new content is on disk but the application failed to reload it. */
export const isReloadFailed = ({ state, refused }: RenderedFile): boolean =>
  state === 'failed' && refused?.step === 'reload';

/** Describes the version that the host is using in the meantime. */
export function describeActiveVersion(file: RenderedFile): string {
  const { state, host, writtenAt } = file;
  if (state !== 'failed' || isReloadFailed(file)) return '';
  if (writtenAt === undefined) return t('The file has never been written.');
  return t('{host} is still using the version from {time}.', { host, time: formatPastTime(writtenAt) });
}

/** The state of a file on disk, and why it is not what it should be. */
import type { JSX } from 'preact';
import type { RenderedFile } from '../../fleet/files.ts';
import { moment } from '../../fleet/phrase.ts';
import { Icon, type Shape } from '../../parts/icon.tsx';
import { t } from '../../text/text.ts';

/** `t` finds the texts here by their values. */
const WORDS: Readonly<Record<string, readonly [Shape, string, string]>> = {
  failed: ['fail', 'Update failed', 'bad'],
  reload: ['fail', 'Reload failed', 'bad'],
  unreadable: ['fail', 'Status unreadable', 'warn'],
  differs: ['behind', 'Drifted', 'warn'],
  missing: ['behind', 'Missing', 'warn'],
  waiting: ['wait', 'Pending', ''],
};

/** When the file was written, unless there is something worse to tell. */
export function FileState({ file }: { file: RenderedFile }): JSX.Element {
  const { state, refused, writtenAt } = file;
  if (state === 'ok') return <span>{writtenAt === undefined ? t('Never written') : moment(writtenAt)}</span>;
  const [shape, word, colour] = WORDS[isLoading(file) ? 'reload' : state]!;
  return (
    <span class={`state ${colour}`} title={refused?.message}>
      <Icon shape={shape} />
      {t(word)}
    </span>
  );
}

/** Whether the new content is on disk, and only the program does not use it. */
export const isLoading = ({ state, refused }: RenderedFile): boolean =>
  state === 'failed' && refused?.step === 'reload';

/** What the host uses meanwhile. */
export function goesOnWith(file: RenderedFile): string {
  const { state, host, writtenAt } = file;
  if (state !== 'failed' || isLoading(file)) return '';
  if (writtenAt === undefined) return t('The file has never been written.');
  return t('{host} is still using the version from {time}.', { host, time: moment(writtenAt) });
}

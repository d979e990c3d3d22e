/** How far a change has come: from the store into files, and from there into the programs that read them. */
import { toText } from '../store/bytes.ts';
import { t } from '../text/text.ts';
import type { Change } from './changes.ts';
import { files, nameOf, type RenderedFile, readsBelow } from './files.ts';

export interface Way {
  /** `go`: on its way. `bad`: a file was not written or not loaded. */
  readonly state: 'go' | 'done' | 'bad';
  readonly text: string;
}

/** Hosts that a text names. */
const HOSTS_MAX = 3;

/** Undefined: no file reads the key, or its files are older than the change, which then has changed nothing in them. */
export function wayOf({ key, time }: Change): Way | undefined {
  const name = toText(key);
  if (name === undefined || time === undefined) return undefined;
  const readers = files.value.filter((file) => readsBelow(file, name));
  const failed = readers.filter(({ state, since }) => state === 'failed' && since !== undefined && since >= time);
  if (failed.length > 0) return { state: 'bad', text: t('Failed to update {files} on {hosts}', placesOf(failed)) };
  const waiting = readers.filter(({ state }) => state === 'waiting');
  if (waiting.length > 0) return { state: 'go', text: t('Update pending on {hosts}', placesOf(waiting)) };
  const written = readers.filter(({ writtenAt }) => writtenAt !== undefined && writtenAt >= time);
  if (written.length === 0) return undefined;
  const loaded = written.every(({ reloadedAt, writtenAt }) => (reloadedAt ?? 0) >= writtenAt!);
  return {
    state: 'done',
    text: loaded
      ? t('Reloaded {files} on {hosts}', placesOf(written))
      : t('Updated {files} on {hosts}', placesOf(written)),
  };
}

function placesOf(all: readonly RenderedFile[]): { files: string; hosts: string } {
  const list = (names: Iterable<string>) => {
    const each = [...new Set(names)];
    const more = each.length - HOSTS_MAX;
    return more > 0 ? `${each.slice(0, HOSTS_MAX).join(', ')} +${more}` : each.join(', ');
  };
  return { files: list(all.map(nameOf)), hosts: list(all.map(({ host }) => host)) };
}

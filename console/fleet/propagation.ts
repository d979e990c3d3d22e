/** How far a change has propagated: from the store to files, and from files to the applications that read them. */
import { t } from '../text/text.ts';
import type { RecordedChange } from './changes.ts';
import { type Effect, findEffects, isConfirmed, isReloaded } from './effects.ts';
import { getFileName, type RenderedFile } from './files.ts';

export interface Propagation {
  /** `go` means in progress. `bad` means that a file was not written or not loaded. */
  readonly state: 'go' | 'done' | 'bad';
  readonly text: string;
}

/** Maximum number of hosts named in a message. */
const HOSTS_MAX = 3;

/** Undefined if the change has no proven effect on any file. */
export function describePropagation(change: RecordedChange): Propagation | undefined {
  const { failed, pending, written } = findEffects(change);
  const formatEffects = (effects: readonly Effect[]) => formatFilesAndHosts(effects.map(({ file }) => file));
  if (failed.length > 0) return { state: 'bad', text: t('Failed to update {files} on {hosts}', formatEffects(failed)) };
  if (written.length === 0) {
    return pending.length === 0
      ? undefined
      : { state: 'go', text: t('Update pending on {hosts}', formatFilesAndHosts(pending)) };
  }
  if (!written.every(isConfirmed)) {
    return { state: 'done', text: t('Updated {files} on {hosts}; reload not confirmed', formatEffects(written)) };
  }
  const text = written.every(isReloaded)
    ? t('Reloaded {files} on {hosts}', formatEffects(written))
    : t('Updated {files} on {hosts}', formatEffects(written));
  return { state: 'done', text };
}

function formatFilesAndHosts(all: readonly RenderedFile[]): { files: string; hosts: string } {
  const list = (names: Iterable<string>) => {
    const each = [...new Set(names)];
    const more = each.length - HOSTS_MAX;
    return more > 0 ? `${each.slice(0, HOSTS_MAX).join(', ')} +${more}` : each.join(', ');
  };
  return { files: list(all.map(getFileName)), hosts: list(all.map(({ host }) => host)) };
}

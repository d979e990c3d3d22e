/** Lists the rendered files that depend on a service. Files that failed to update come first. */
import type { JSX } from 'preact';
import { files, nameOf, type RenderedFile, readsService } from '../../fleet/files.ts';
import { refusalOf } from '../../fleet/said.ts';
import { address } from '../../routing/route.ts';
import { count, t } from '../../text/text.ts';
import { FileState, goesOnWith } from '../files/file-state.tsx';

/** Maximum number of files to list. */
const SHOWN_MAX = 20;

export function UsedBy({ name }: { name: string }): JSX.Element | null {
  const users = files.value.filter((file) => readsService(file, name));
  if (users.length === 0) return null;
  const sorted = [...users.filter(isRefused), ...users.filter((file) => !isRefused(file))];
  const hosts = new Set(users.map(({ host }) => host)).size;
  return (
    <section class="part">
      <h2>
        {t('Used by')}{' '}
        <small>
          {t('{files} on {hosts}', {
            files: count(users.length, '{n} file', '{n} files'),
            hosts: count(hosts, '{n} host', '{n} hosts'),
          })}
        </small>
      </h2>
      <ul class="uses">
        {sorted.slice(0, SHOWN_MAX).map((file) => (
          <li key={file.id}>
            <a class="clip" href={address('files', file.id)} title={file.path}>
              {nameOf(file)}
            </a>
            <span class="clip">{[file.host, ...(file.program === undefined ? [] : [file.program])].join(', ')}</span>
            <FileState file={file} />
            {isRefused(file) ? (
              <p>
                {refusalOf(file)} {goesOnWith(file)}
              </p>
            ) : null}
          </li>
        ))}
      </ul>
      {sorted.length > SHOWN_MAX ? (
        <p class="soft">
          <a href={address('files')}>{t('and {n} more', { n: sorted.length - SHOWN_MAX })}</a>
        </p>
      ) : null}
    </section>
  );
}

const isRefused = ({ state }: RenderedFile): boolean => state !== 'ok' && state !== 'waiting';

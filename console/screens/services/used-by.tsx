/** Lists the rendered files that depend on a service. Files that failed to update come first. */
import type { JSX } from 'preact';
import { readsService } from '../../fleet/file-details.ts';
import { files, getFileName, type RenderedFile } from '../../fleet/files.ts';
import { describeFileFailure } from '../../fleet/summaries.ts';
import { buildHref } from '../../routing/route.ts';
import { pluralize, t } from '../../text/text.ts';
import { describeActiveVersion, FileState } from '../files/file-state.tsx';

/** Maximum number of files to list. */
const SHOWN_FILES_MAX = 20;

export function UsedBy({ name }: { name: string }): JSX.Element | null {
  const dependents = files.value.filter((file) => readsService(file, name));
  if (dependents.length === 0) return null;
  const sorted = [...dependents.filter(hasFailed), ...dependents.filter((file) => !hasFailed(file))];
  const hosts = new Set(dependents.map(({ host }) => host)).size;
  return (
    <section class="part">
      <h2>
        {t('Used by')}{' '}
        <small>
          {t('{files} on {hosts}', {
            files: pluralize(dependents.length, '{n} file', '{n} files'),
            hosts: pluralize(hosts, '{n} host', '{n} hosts'),
          })}
        </small>
      </h2>
      <ul class="uses">
        {sorted.slice(0, SHOWN_FILES_MAX).map((file) => (
          <li key={file.id}>
            <a class="clip" href={buildHref('files', file.id)} title={file.path}>
              {getFileName(file)}
            </a>
            <span class="clip">{[file.host, ...(file.program === undefined ? [] : [file.program])].join(', ')}</span>
            <FileState file={file} />
            {hasFailed(file) ? (
              <p>
                {describeFileFailure(file)} {describeActiveVersion(file)}
              </p>
            ) : null}
          </li>
        ))}
      </ul>
      {sorted.length > SHOWN_FILES_MAX ? (
        <p class="soft">
          <a href={buildHref('files')}>{t('and {n} more', { n: sorted.length - SHOWN_FILES_MAX })}</a>
        </p>
      ) : null}
    </section>
  );
}

const hasFailed = ({ state }: RenderedFile): boolean => state !== 'ok' && state !== 'waiting';

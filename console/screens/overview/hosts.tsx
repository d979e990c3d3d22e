/** Right side of the topology diagram: each host's files and the application that reads them. */
import type { JSX } from 'preact';
import { Icon } from '../../components/icon.tsx';
import { describeLastReload, readsService } from '../../fleet/file-details.ts';
import { getFileName, type RenderedFile } from '../../fleet/files.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import { explainUnknownFiles } from '../../fleet/unknown.ts';
import { buildHref } from '../../routing/route.ts';
import { pluralize, t } from '../../text/text.ts';
import { createHoverProps, hoverTarget } from './hover.ts';
import type { FileRow, HostRow, OverviewLayout } from './layout.ts';

export function Hosts({ layout: { hosts, moreHosts } }: { layout: OverviewLayout }): JSX.Element {
  if (hosts.length === 0) {
    const unknown = explainUnknownFiles();
    if (unknown !== undefined) return <p class="soft">{unknown}</p>;
    return (
      <p class="soft">
        {t('No renderers are reporting files.')} <a href={buildHref('files')}>{t('Enable reporting')}</a>
      </p>
    );
  }
  return (
    <div class="hosts" style={{ '--top': `${hosts[0]!.top}px` }}>
      {hosts.map((row, i) => {
        const previous = hosts[i - 1];
        const gap = previous === undefined ? 0 : row.top - previous.top - previous.height;
        return <Host key={row.host} row={row} gap={gap} />;
      })}
      {moreHosts === 0 ? null : (
        <p class="rest">
          <a href={buildHref('files')}>{pluralize(moreHosts, '{n} more host', '{n} more hosts')}</a>
        </p>
      )}
    </div>
  );
}

function Host({ row: { host, files, rows, height }, gap }: { row: HostRow; gap: number }): JSX.Element {
  const programs = [...new Set(files.flatMap(({ program }) => program ?? []))].join(', ');
  const isCollapsed = rows.length === 0;
  return (
    <div class={isCollapsed ? 'host counted' : 'host'} style={{ '--gap': `${gap}px`, '--tall': `${height}px` }}>
      <ul>
        {isCollapsed ? (
          <li>
            <i class="in" />
            <a href={buildHref('files')}>{pluralize(files.length, '{n} file', '{n} files')}</a>
            <i class="to" />
          </li>
        ) : (
          rows.map((each) => <File key={each.file.id} row={each} />)
        )}
      </ul>
      <div class="proxy">
        <b class="clip" title={host}>
          {host}
        </b>
        <span>{programs}</span>
        <ReloadStatus files={files} />
      </div>
    </div>
  );
}

/** Shows how current the configuration loaded by a host's applications is. */
function ReloadStatus({ files }: { files: readonly RenderedFile[] }): JSX.Element | null {
  const old = files.find(({ state, writtenAt }) => state === 'failed' && writtenAt !== undefined);
  if (old !== undefined)
    return <span class="warn">{t('Stale: updated {time}', { time: formatPastTime(old.writtenAt!) })}</span>;
  const reloaded = describeLastReload(files);
  return reloaded === undefined ? null : <span class="soft">{reloaded}</span>;
}

const STATE_LABELS = {
  failed: 'Update failed',
  differs: 'Drifted',
  missing: 'Missing',
  unreadable: 'Status unreadable',
} as const;

function File({ row: { file, problem } }: { row: FileRow }): JSX.Element {
  const { id, path, state, writtenAt, refused } = file;
  const classes = [
    ...(problem === undefined ? [] : ['broken', problem.level]),
    ...(state === 'waiting' ? ['go'] : []),
    ...(isHighlighted(file) ? ['lit'] : []),
  ];
  return (
    <li class={classes.join(' ')} {...createHoverProps({ file: id })}>
      <i class="in" />
      <a href={buildHref('files', id)} title={path}>
        {getFileName(file)}
      </a>
      {problem === undefined || state === 'ok' || state === 'waiting' ? (
        <time>{writtenAt === undefined ? '' : formatPastTime(writtenAt)}</time>
      ) : (
        <span class={`state ${problem.level}`}>
          <Icon shape="fail" />
          {refused?.step === 'reload' ? t('Reload failed') : t(STATE_LABELS[state])}
        </span>
      )}
      <i class="to" />
      {problem === undefined ? null : <p class="clip">{(refused && problem.why) || problem.title}</p>}
    </li>
  );
}

function isHighlighted(file: RenderedFile): boolean {
  const { value } = hoverTarget;
  if (value === undefined) return false;
  return 'file' in value ? value.file === file.id : readsService(file, value.service);
}

/** The Files screen: rendered files that need attention first, then the rest grouped by host. */

import { computed, signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { ErrorMessage } from '../../components/error-message.tsx';
import { IncrementalList } from '../../components/incremental-list.tsx';
import { usePanes } from '../../components/panes.ts';
import { describeLastReload, listKeys } from '../../fleet/file-details.ts';
import { files, filesMirror, getFileName, type RenderedFile } from '../../fleet/files.ts';
import { problems, watchFleet } from '../../fleet/problems.ts';
import { nodes } from '../../fleet/services.ts';
import { describeFileFailure } from '../../fleet/summaries.ts';
import { explainUnknownFiles } from '../../fleet/unknown.ts';
import { buildHref, route } from '../../routing/route.ts';
import { type Bytes, fromText } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';
import { FilePane } from './file-pane.tsx';
import { describeActiveVersion, FileState } from './file-state.tsx';
import '../../components/opened.css';
import './files.css';

const searchText = signal('');
/** Number of files and hosts rendered per batch. */
const FILE_BATCH_SIZE = 100;
const HOST_BATCH_SIZE = 20;

export function Screen(): JSX.Element {
  useEffect(watchFleet, []);
  const all = files.value;
  const { selected } = route.value;
  const main = usePanes(selected);
  const first = useDefaultFile(all);
  const open = selected ?? first;
  return (
    <main ref={main} id="main" class={selected === undefined ? 'two files-screen' : 'two files-screen chosen'}>
      <section class="pad list" aria-label={t('Files')}>
        <List all={all} open={open} />
      </section>
      {open === undefined ? (
        <section class="pad open" />
      ) : (
        <FilePane key={open} id={open} file={all.find(({ id }) => id === open)} />
      )}
    </main>
  );
}

/** The problems of load balancers that a file's state does not show, keyed by the file's ID. */
const proxyProblems = computed(
  () => new Map(problems.value.flatMap((each) => (each.sources?.[0]?.kind === 'proxy' ? [[each.link[1], each]] : []))),
);

const needsAttention = (file: RenderedFile): boolean =>
  (file.state !== 'ok' && file.state !== 'waiting') || proxyProblems.value.has(file.id);

/**
 * Returns the file to show until the user selects one: the first with a problem at load time. It does not change when
 * other files fail later.
 */
function useDefaultFile(all: readonly RenderedFile[]): Bytes | undefined {
  const [first, setFirst] = useState<Bytes>();
  const isReady = all.length > 0;
  useEffect(() => {
    if (isReady) setFirst((all.find(needsAttention) ?? all[0])?.id);
  }, [isReady]);
  return first;
}

interface ListProps {
  readonly all: readonly RenderedFile[];
  readonly open: Bytes | undefined;
}

function List({ all, open }: ListProps): JSX.Element {
  const text = searchText.value;
  const found = useMemo(() => filterFiles(all, text), [all, text]);
  const failing = found.filter(needsAttention);
  return (
    <>
      <div class="top">
        <h1 class="title">{t('Files')}</h1>
        <input
          class="field"
          type="search"
          value={text}
          placeholder={t('File, host or key')}
          aria-label={t('Search files')}
          onInput={(event) => {
            searchText.value = event.currentTarget.value;
          }}
        />
      </div>
      {hasFailed() ? <ErrorMessage what={t('Failed to load files.')} error={filesMirror.error.value} /> : null}
      <LostRenderers />
      {all.length === 0 ? <EmptyState /> : null}
      {all.length > 0 && found.length === 0 ? <p class="part soft">{t('No matching files.')}</p> : null}
      {failing.length === 0 ? null : (
        <section class="part">
          <h2>
            {t('Needs attention')} <small>{t('{n} of {all}', { n: failing.length, all: all.length })}</small>
          </h2>
          <IncrementalList
            all={failing}
            size={FILE_BATCH_SIZE}
            renderChunk={(some, at) => (
              <ul class="uses" key={at}>
                {some.map((file) => (
                  <Row key={file.id} file={file} isOpen={file.id === open} place={file.host}>
                    <p>
                      {describeFileFailure(file)} {describeActiveVersion(file)}{' '}
                      {proxyProblems.value.get(file.id)?.sentence.map(({ text }) => text)}
                    </p>
                  </Row>
                ))}
              </ul>
            )}
          />
        </section>
      )}
      <Hosts all={found.filter((file) => !needsAttention(file))} open={open} />
    </>
  );
}

/** A renderer's reports expire with it, so only its node can be named. */
function LostRenderers(): JSX.Element {
  const lost = nodes.value.filter(({ processes }) =>
    processes.some(({ role, state }) => role === 'renderer' && state === 'unreachable'),
  );
  return (
    <>
      {lost.map(({ name }) => (
        <p class="part bad" key={name}>
          <a href={buildHref('nodes', fromText(name))}>
            {t('The renderer on {name} is unreachable, so its files no longer update.', { name })}
          </a>
        </p>
      ))}
    </>
  );
}

/** Every search word must appear in the host, the path or the keys that the file reads. */
function filterFiles(all: readonly RenderedFile[], text: string): readonly RenderedFile[] {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  if (words.length === 0) return all;
  return all.filter(({ host, path, resource, report }) => {
    const haystack = [host, path, resource, ...listKeys(report)].join('\n').toLowerCase();
    return words.every((word) => haystack.includes(word));
  });
}

function Hosts({ all, open }: ListProps): JSX.Element {
  const hosts = new Map<string, RenderedFile[]>();
  for (const file of all) {
    const hostFiles = hosts.get(file.host);
    if (hostFiles === undefined) hosts.set(file.host, [file]);
    else hostFiles.push(file);
  }
  return (
    <IncrementalList
      all={[...hosts]}
      size={HOST_BATCH_SIZE}
      renderChunk={(some) =>
        some.map(([host, own]) => (
          <section class="part" key={host}>
            <h2>
              {host} <small>{describeApplications(own)}</small>
            </h2>
            <ul class="uses">
              {own.map((file) => (
                <Row
                  key={file.id}
                  file={file}
                  isOpen={file.id === open}
                  place={<bdi dir="ltr">{file.path.slice(0, file.path.lastIndexOf('/')) || '/'}</bdi>}
                />
              ))}
            </ul>
          </section>
        ))
      }
    />
  );
}

/** Describes the applications that read a host's files, and when they were last reloaded. */
function describeApplications(hostFiles: readonly RenderedFile[]): string {
  const programs = [...new Set(hostFiles.flatMap(({ program }) => program ?? []))].join(t(', '));
  const reloaded = describeLastReload(hostFiles);
  if (reloaded === undefined) return programs;
  return programs === '' ? reloaded : `${programs}${t(', ')}${reloaded}`;
}

interface RowProps {
  readonly file: RenderedFile;
  readonly isOpen: boolean;
  /** The host or the directory. */
  readonly place: ComponentChildren;
  readonly children?: ComponentChildren;
}

function Row({ file, isOpen, place, children }: RowProps): JSX.Element {
  return (
    <li class={isOpen ? 'on' : undefined}>
      <a class="clip" href={buildHref('files', file.id)} aria-current={isOpen ? 'true' : undefined} title={file.path}>
        {getFileName(file)}
      </a>
      <span class={typeof place === 'string' ? 'clip' : 'leaf mono'}>{place}</span>
      <FileState file={file} />
      {children}
    </li>
  );
}

/** Lacking permission to read reports is normal and does not warrant an alert. */
const hasFailed = (): boolean =>
  filesMirror.state.value === 'failed' && (!filesMirror.isDenied || files.value.length > 0);

function EmptyState(): JSX.Element | null {
  if (hasFailed()) return null;
  const unknown = explainUnknownFiles();
  if (unknown !== undefined) return <p class="part soft">{unknown}</p>;
  return (
    <div class="part soft">
      <p>{t('No renderers are reporting files. Start a renderer to see its files here:')}</p>
      <pre class="mono">{`roster confd --watch --publish output \\\n  --endpoints ${location.host}`}</pre>
    </div>
  );
}

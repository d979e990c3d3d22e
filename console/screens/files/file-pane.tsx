/** The detail pane for a rendered file: its problem, content, pending changes and source. */

import type { JSX } from 'preact';
import type { PublishedTemplate } from '../../../model/renderer-report.ts';
import { CopyAs } from '../../components/copy-as.tsx';
import { DiffView, formatDiffStats, useDiff } from '../../components/diff-view.tsx';
import { Editor } from '../../components/editor.tsx';
import { detectFormat } from '../../components/format.ts';
import { Icon } from '../../components/icon.tsx';
import { listKeys, readsService } from '../../fleet/file-details.ts';
import { getFileName, type RenderedFile } from '../../fleet/files.ts';
import { formatPastTime } from '../../fleet/phrase.ts';
import { ProblemBanner } from '../../fleet/problem-banner.tsx';
import { problems } from '../../fleet/problems.ts';
import { services } from '../../fleet/services.ts';
import { explainUnknownFiles } from '../../fleet/unknown.ts';
import { buildHref } from '../../routing/route.ts';
import { type Bytes, fromText, toDisplayText, toText } from '../../store/bytes.ts';
import { formatReadCommands } from '../../store/commands.ts';
import { formatNumber, pluralize, t } from '../../text/text.ts';
import { FileCertificates } from './file-certificates.tsx';
import { FileTrail, findServiceProblem } from './file-trail.tsx';

export function FilePane({ id, file }: { id: Bytes; file: RenderedFile | undefined }): JSX.Element {
  return (
    <section class="pad open file" aria-label={file?.path ?? toDisplayText(id)}>
      <a class="back" href={buildHref('files')}>
        <Icon shape="back" />
        {t('Files')}
      </a>
      {file === undefined ? <MissingFile id={id} /> : <FileView file={file} />}
    </section>
  );
}

function MissingFile({ id }: { id: Bytes }): JSX.Element {
  const text =
    explainUnknownFiles(id) ??
    t('This file is no longer reported. Its renderer has stopped, or its template resource was removed.');
  return (
    <>
      <h1 class="title named">{toDisplayText(id)}</h1>
      <p class="say">{text}</p>
    </>
  );
}

function FileView({ file }: { file: RenderedFile }): JSX.Element {
  const { report, value, refused } = file;
  const problem = problems.value.find(({ kind, link }) => kind === 'file' && link[1] === file.id);
  const service = findServiceProblem(file);
  return (
    <>
      {problem === undefined ? (
        <HealthyFileSummary file={file} />
      ) : (
        <ProblemBanner problem={problem} isOpen>
          {service === undefined ? null : (
            <a class="btn" href={buildHref(...service.link)}>
              {t('View {name}', { name: service.subject })}
            </a>
          )}
        </ProblemBanner>
      )}
      {problem === undefined ? null : <FileTrail file={file} problem={problem} />}
      {refused === undefined ? null : (
        <pre class="words mono">
          <span class="soft">{refused.step}</span>
          {`\n${refused.message}`}
        </pre>
      )}
      <FileCertificates file={file} />
      {report === undefined ? (
        <pre class="words mono">{toText(value) ?? toDisplayText(value)}</pre>
      ) : (
        <Content file={file} report={report} />
      )}
      <FileDetails file={file} />
    </>
  );
}

function HealthyFileSummary({ file }: { file: RenderedFile }): JSX.Element {
  const { host, state, program, writtenAt, reloadedAt, isUnconfirmed } = file;
  const times = {
    host,
    program: program ?? t('the application'),
    written: writtenAt === undefined ? '' : formatPastTime(writtenAt),
    reloaded: reloadedAt === undefined ? '' : formatPastTime(reloadedAt),
  };
  const written =
    writtenAt === undefined
      ? t('This file has never been written on {host}.', times)
      : t('Last updated on {host} at {written}.', times);
  const reloaded = isUnconfirmed
    ? t('Reload sent to {program} at {reloaded}, not confirmed.', times)
    : t('Reloaded {program} at {reloaded}.', times);
  return (
    <>
      <h1 class="title named">{getFileName(file)}</h1>
      <p class="say">
        {written}
        {reloadedAt === undefined ? null : ` ${reloaded}`}
        {state === 'waiting' ? ` ${t('An update is pending.')}` : null}
      </p>
    </>
  );
}

interface ContentProps {
  readonly file: RenderedFile;
  readonly report: PublishedTemplate;
}

function Content({ file, report }: ContentProps): JSX.Element {
  const { output, outputTruncated, current, onDisk } = report;
  if (output === undefined) {
    return (
      <p class="part soft">
        {t('This renderer does not publish file contents. Start it with --publish output to see them.')}
      </p>
    );
  }
  const [text, isTruncated] =
    onDisk === 'differs' && current !== undefined ? [current, report.currentTruncated] : [output, outputTruncated];
  const isOnDisk = onDisk === 'same' || text !== output;
  const lines = text.split('\n').length - (text.endsWith('\n') ? 1 : 0);
  return (
    <>
      {onDisk === 'differs' && current !== undefined ? <PendingChanges current={current} output={output} /> : null}
      <section class="part">
        <h2>
          {isOnDisk ? t('Content') : t('Rendered content, not on disk')}{' '}
          <small>
            {isTruncated === true
              ? t('first {lines}', { lines: pluralize(lines, '{n} line', '{n} lines') })
              : pluralize(lines, '{n} line', '{n} lines')}
          </small>
        </h2>
        <Editor text={text} format={detectFormat(fromText(file.path), fromText(text))} label={t('Content')} readOnly />
      </section>
    </>
  );
}

function PendingChanges({ current, output }: { current: string; output: string }): JSX.Element {
  const change = useDiff(current, output);
  return (
    <section class="part">
      <h2>
        {t('Pending changes')} <small>{change === undefined ? null : formatDiffStats(change)}</small>
      </h2>
      <DiffView change={change} label={t('Pending changes')} />
    </section>
  );
}

/** Maximum number of services and keys listed. */
const LISTED_ITEMS_MAX = 12;

function FileDetails({ file }: { file: RenderedFile }): JSX.Element {
  const { host, path, resource, report, key } = file;
  const keys = listKeys(report);
  const used = services.value.filter(({ name }) => readsService(file, name));
  const facts: [string, string | undefined][] = [
    [t('Host'), host],
    [t('File'), path],
    [t('Template resource'), resource],
    [t('Template'), report?.template],
    [t('Reload action'), report?.reload],
    [t('Reload count'), report === undefined ? undefined : formatNumber(report.reloads)],
    [t('Last checked'), formatIsoTime(report?.checkedAt)],
    [t('Next retry'), formatIsoTime(report?.nextRetry)],
  ];
  return (
    <section class="part">
      <h2>{t('Details')}</h2>
      <dl class="facts">
        {facts.map(([name, value]) =>
          value === undefined || value === '' ? null : <DetailRow key={name} {...{ name, value }} />,
        )}
        {keys.length === 0 ? null : (
          <>
            <dt>{t('Keys')}</dt>
            <dd class="mono">
              {keys.slice(0, LISTED_ITEMS_MAX).map((each) => (
                <a key={each} href={buildHref('keys', fromText(each))}>
                  {each}
                </a>
              ))}
              <MoreCount n={keys.length - LISTED_ITEMS_MAX} />
            </dd>
          </>
        )}
        {used.length === 0 ? null : (
          <>
            <dt>{t('Services')}</dt>
            <dd>
              {used.slice(0, LISTED_ITEMS_MAX).map(({ name }) => (
                <a key={name} href={buildHref('services', fromText(name))}>
                  {name}
                </a>
              ))}
              <MoreCount n={used.length - LISTED_ITEMS_MAX} />
            </dd>
          </>
        )}
      </dl>
      <CopyAs commands={() => formatReadCommands(key)} />
    </section>
  );
}

function DetailRow({ name, value }: { name: string; value: string }): JSX.Element {
  return (
    <>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </>
  );
}

const MoreCount = ({ n }: { n: number }): JSX.Element | null =>
  n <= 0 ? null : <span class="soft">{t('and {n} more', { n })}</span>;

const formatIsoTime = (iso: string | undefined) => (iso === undefined ? undefined : formatPastTime(Date.parse(iso)));

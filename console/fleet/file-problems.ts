/** The problems of rendered files, in words. */
import { computed } from '@preact/signals';
import { escapeInvisible } from '../store/bytes.ts';
import { t } from '../text/text.ts';
import { describeFileCertificates } from './certificates.ts';
import { files, getFileName, type RenderedFile } from './files.ts';
import { buildPhrase, formatPastTime } from './phrase.ts';
import {
  buildHeadline,
  extendHeadline,
  type FleetProblem,
  type Headline,
  type ProblemOf,
  standFor,
  toHeadline,
  toSentence,
} from './problem-text.ts';
import { describeFileFailure } from './summaries.ts';

type FileSource = ProblemOf<'file' | 'proxy'>;

const filesByKey = computed(() => new Map(files.value.map((file) => [file.key, file])));

export function describeFileProblem(problem: FileSource): FleetProblem | [] {
  const file = filesByKey.value.get(problem.file.key);
  if (file === undefined) return [];
  return {
    ...standFor([problem]),
    ...describe(problem, file),
    kind: 'file',
    subject: file.path,
    link: ['files', file.id],
  };
}

function describe(problem: FileSource, file: RenderedFile): Headline & Pick<FleetProblem, 'why'> {
  const values = { file: getFileName(file), host: file.host };
  if (problem.kind === 'proxy') {
    if (problem.topic === 'certificate') return describeFileCertificates(file, problem.reasons);
    const text =
      problem.topic === 'include'
        ? t('*{file} on {host} has an unusable include file*')
        : t('*The saved state of the load balancer on {host} has a problem*');
    return { ...toHeadline(buildPhrase(text, values)), why: toSentence(escapeInvisible(problem.reasons[0] ?? '')) };
  }
  if (problem.fault === 'failed') return { ...describeFailure(file), why: describeFileFailure(file) };
  const text = {
    differs: t('*{file} on {host} differs from the rendered output*'),
    missing: t('*{file} on {host} is missing*'),
    unreadable: t('*The status of {file} on {host} is unreadable*'),
  };
  return { ...toHeadline(buildPhrase(text[problem.fault], values)), why: '' };
}

function describeFailure(file: RenderedFile): Headline {
  const { host, since, refused, writtenAt } = file;
  const values = { file: getFileName(file), host };
  if (refused?.step === 'reload') {
    const withTime = t('*{host} has been failing to reload {file}* since {time}');
    return buildHeadline(t('*{host} failed to reload {file}*'), withTime, values, since);
  }
  const withTime = t('*{file} on {host} has been failing to update* since {time}');
  const headline = buildHeadline(t('*{file} on {host} failed to update*'), withTime, values, since);
  if (writtenAt === undefined) return headline;
  const before = formatPastTime(writtenAt);
  return extendHeadline(headline, buildPhrase(t('. The version from {before} is still active'), { before }));
}

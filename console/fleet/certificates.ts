/** The certificates that the renderers report, and their problems. */
import { computed } from '@preact/signals';
import { PROBLEM_STATES } from '../../model/certificate-report.ts';
import {
  buildCertificateStatuses,
  type CertificateDetail,
  type CertificateStatus,
} from '../../model/fleet/certificate-status.ts';
import { groupBy } from '../../model/grouping.ts';
import { escapeInvisible, fromText } from '../store/bytes.ts';
import { formatList, pluralize, t } from '../text/text.ts';
import { files, filesMirror, getFileName, type RenderedFile } from './files.ts';
import { buildPhrase } from './phrase.ts';
import { type FleetProblem, type Headline, type ProblemOf, standFor, toHeadline, toSentence } from './problem-text.ts';
import { nodes } from './services.ts';
import { traffic } from './traffic.ts';

function buildStatuses(from: readonly RenderedFile[], hasAllFiles: boolean): CertificateStatus[] {
  const reported = from.map(({ node, report }) => ({ node, record: report }));
  const verdicts = hasAllFiles ? [] : traffic.value.verdicts;
  return buildCertificateStatuses({ files: reported, nodes: nodes.value, hasAllFiles, verdicts, nowMs: Date.now() });
}

const areFilesComplete = (): boolean => filesMirror.state.value === 'ready' && !filesMirror.isPartial;

export const certificates = computed(() => buildStatuses(files.value, areFilesComplete()));

/** Ignores what other load balancers report. */
export const listFileCertificates = (file: RenderedFile): CertificateStatus[] => buildStatuses([file], true);

type Finding = CertificateDetail & Pick<CertificateStatus, 'group' | 'name'>;

/** Worst first. */
const listFindings = (statuses: readonly CertificateStatus[]): Finding[] =>
  PROBLEM_STATES.flatMap((state) =>
    statuses.flatMap(({ group, name, details }) =>
      details.filter((detail) => detail.state === state).map((detail) => ({ ...detail, group, name })),
    ),
  );

/** One for each service. Only a user who may not read all files gets these. */
export function describeCertificateProblems(all: readonly ProblemOf<'certificate'>[]): FleetProblem[] {
  return [...groupBy(all, ({ service }) => service)].map(([service, own]): FleetProblem => {
    const [worst] = listFindings(own.map(({ certificate }) => certificate));
    const balancers = traffic.value.verdicts.filter((each) => each.service === service).map(({ node }) => node);
    const sentence = buildPhrase(selectHeadline(worst), {
      host: escapeInvisible(formatList(worst?.nodes.length ? worst.nodes : [...new Set(balancers)])),
      name: escapeInvisible(worst?.name ?? ''),
    });
    return {
      ...standFor(own),
      ...toHeadline(sentence),
      kind: 'service',
      subject: service,
      why: worst?.text === undefined ? '' : toSentence(escapeInvisible(worst.text)),
      link: ['services', fromText(service)],
    };
  });
}

/** Names only the worst certificate, because one cause often affects many hosts. */
export function describeFileCertificates(
  file: RenderedFile,
  reasons: readonly string[],
): Headline & Pick<FleetProblem, 'why'> {
  const { host, path, report } = file;
  const isThisFile = (balancer: string): boolean => balancer === host || balancer === `${host}:${path}`;
  const [worst, ...others] = listFindings(certificates.value).filter(
    ({ group, nodes: affected }) =>
      group === report?.routing?.certificates?.group && (affected.length === 0 || affected.some(isThisFile)),
  );
  const values = { host, file: getFileName(file), name: escapeInvisible(worst?.name ?? '') };
  const cause = escapeInvisible((worst === undefined ? reasons[0] : worst.text) ?? '');
  const more = pluralize(others.length, '{n} more certificate has a problem', '{n} more certificates have problems');
  return {
    ...toHeadline(buildPhrase(selectHeadline(worst), values)),
    why: [cause, others.length === 0 ? '' : more].flatMap((text) => (text === '' ? [] : toSentence(text))).join(' '),
  };
}

function selectHeadline(worst: Finding | undefined): string {
  if (worst === undefined) return t('*{file} on {host} has a certificate problem*');
  if (worst.state === 'expired') return t('*The certificate for {name} has expired* on {host}');
  if (worst.state === 'missing') return t('*{name} has no certificate* on {host}');
  if (worst.state === 'unserved') return t('*The certificate for {name} is not served* by {host}');
  return t('*The certificate for {name} expires soon* on {host}');
}

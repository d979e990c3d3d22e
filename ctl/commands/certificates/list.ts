/** `certificate list`: shows what the load balancers report, and the stored certificates that none of them does. */
import { ignoreDenial } from '../../../client/kv/denial.ts';
import { decodeText, prefixRange } from '../../../client/kv/key.ts';
import { readAll } from '../../../client/kv/pages.ts';
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { describeProblem, REPORTED_CERTIFICATES_MAX } from '../../../model/certificate-report.ts';
import { CERTIFICATES_PREFIX, DEFAULT_GROUP, formatGroupPrefix } from '../../../model/certificates/record-keys.ts';
import {
  buildCertificateStatuses,
  type CertificateSources,
  type CertificateStatus,
  parseStoredSummary,
  type StoredSummary,
} from '../../../model/fleet/certificate-status.ts';
import { type LoadBalancer, listLoadBalancers, mayBelongTo } from '../../../model/fleet/load-balancers.ts';
import { groupBy } from '../../../model/grouping.ts';
import type { Context } from '../../context/context.ts';
import { type Column, printColumns, printText, sanitizeForTerminal } from '../../output/columns.ts';
import {
  certificateToJson,
  describeCertificate,
  formatExpiry,
  GRANT_COMMAND,
  GRANT_USER,
} from '../services/certificate-format.ts';
import { formatNameList, isJson } from '../services/format.ts';
import { readFleet, warnIfFilesUnreadable, warnPermissionDenied } from '../services/read-fleet.ts';
import { toCertificateSources } from '../services/read-routes.ts';
import { readTraffic } from '../services/read-traffic.ts';

export async function listCertificates(context: Context, { group }: { group?: string }): Promise<void> {
  const json = isJson(context);
  const view = await readFleet(context, { required: [], optional: ['nodes', 'files'] });
  warnIfFilesUnreadable(context, view);
  const reported = toCertificateSources(view);
  const verdicts = reported.hasAllFiles ? [] : (await readTraffic(context)).verdicts;
  const sources = { ...reported, verdicts, stored: await readSummaries(context, group) };
  const statuses = buildCertificateStatuses(sources).filter((each) => each.group === (group ?? each.group));
  const balancers = listLoadBalancers(sources.files, sources.nodes);
  const notes = [
    ...listOtherProblems(sources, group),
    ...explainGaps(balancers.filter((each) => group === undefined || mayBelongTo(each, group))),
  ];
  if (json) {
    context.print(JSON.stringify(statuses.map(certificateToJson)));
    for (const note of notes) context.warn(sanitizeForTerminal(note));
    return;
  }
  if (statuses.length > 0) printStatuses(context, statuses, sources.nowMs);
  else printText(context, `No certificates found${group === undefined ? '' : ` in group ${group}`}.`);
  if (notes.length > 0) context.print('');
  for (const note of notes) printText(context, note);
}

async function readSummaries(context: Context, group: string | undefined): Promise<StoredSummary[]> {
  const prefix = group === undefined ? CERTIFICATES_PREFIX : formatGroupPrefix(group);
  const listing = await readAll(context.client, prefixRange(prefix), context.call).catch(ignoreDenial);
  if (listing === undefined) warnPermissionDenied(context, [prefix]);
  return (listing?.kvs ?? []).flatMap(
    ({ key, value }) => parseStoredSummary(byteStringToUtf8(key), decodeText(value)) ?? [],
  );
}

function printStatuses(context: Context, statuses: readonly CertificateStatus[], nowMs: number): void {
  const hasGroups = statuses.some(({ group }) => group !== DEFAULT_GROUP);
  const columns: Column<CertificateStatus>[] = [
    { title: 'HOST', cell: ({ name }) => name },
    { title: 'GROUP', cell: ({ group }) => (hasGroups ? group : undefined), isOptional: true },
    { title: 'SOURCE', cell: ({ source }) => source ?? '-', isOptional: true },
    { title: 'EXPIRES', cell: ({ expiresMs }) => (expiresMs === undefined ? '' : formatExpiry(expiresMs, nowMs)) },
    { title: 'SERVED BY', cell: ({ served, total }) => `${served} of ${total}` },
    { title: 'STATUS', cell: (status) => describeCertificate(status, nowMs) },
  ];
  printColumns(context, columns, statuses);
}

/** Returns the problems that `failing` reports and no row shows, such as an unreachable CA or a rejected certificate. */
function listOtherProblems({ files }: CertificateSources, group: string | undefined): string[] {
  const problems = files.flatMap(({ node, record }) => {
    const { certificates, certificateProblems = [] } = record?.routing ?? {};
    if (group !== undefined && group !== (certificates?.group ?? DEFAULT_GROUP)) return [];
    const shown = new Set(certificates?.entries.map(describeProblem));
    return certificateProblems.filter((text) => !shown.has(text)).map((text) => ({ node, text }));
  });
  return [...groupBy(problems, ({ text }) => text)].map(
    ([text, own]) => `${formatNameList([...new Set(own.map(({ node }) => node))])}: ${text}`,
  );
}

function explainGaps(balancers: readonly LoadBalancer[]): string[] {
  const explain = (applies: (balancer: LoadBalancer) => boolean, text: string, ...more: string[]): string[] => {
    const names = balancers.filter(applies).map(({ name }) => name);
    return names.length === 0 ? [] : [`${formatNameList(names)}: ${text}`, ...more];
  };
  return [
    ...explain(
      ({ report }) => report?.access === 'denied',
      `no permission to read stored certificates. As the root user, run this, where ${GRANT_USER}:`,
      `  ${GRANT_COMMAND}`,
    ),
    ...explain(
      ({ report }) => report?.access === 'no-key-file',
      'cannot use stored certificates without --secret-key-file.',
    ),
    ...explain(({ report }) => report?.access === 'unknown', 'the stored certificates have not been read yet.'),
    ...explain(
      ({ report }) => (report?.omitted ?? 0) > 0,
      `the report is truncated to ${REPORTED_CERTIFICATES_MAX} hosts, those with problems first.`,
    ),
  ];
}

/** Checks the certificates of the load balancers for `doctor`. */
import { ignoreDenial } from '../../../client/kv/denial.ts';
import { prefixRange } from '../../../client/kv/key.ts';
import { RosterError } from '../../../core/errors.ts';
import { type CertificateEntry, isCertificateProblem } from '../../../model/certificate-report.ts';
import { formatGroupPrefix } from '../../../model/certificates/record-keys.ts';
import type { CertificateSources } from '../../../model/fleet/certificate-status.ts';
import { type LoadBalancer, listLoadBalancers } from '../../../model/fleet/load-balancers.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { GRANT_COMMAND, GRANT_USER } from '../services/certificate-format.ts';
import { formatNameList } from '../services/format.ts';
import { buildView, type FleetReadScope, readSources } from '../services/read-fleet.ts';
import { toCertificateSources } from '../services/read-routes.ts';
import type { Note } from './before-upgrade.ts';
import type { ProductionCheckResult } from './production.ts';

/** `failing` lists them all. */
const LISTED_PROBLEMS_MAX = 5;

export interface CertificateChecks {
  /** Never errors, because certificates do not affect the cluster itself. */
  readonly findings: readonly Note[];
  /** What the production checklist does not cover. */
  readonly productionNotes: readonly Note[];
  /** Undefined if no load balancer is known to route hosts over HTTPS. */
  readonly https: ProductionCheckResult | undefined;
}

export async function checkCertificates(context: Context): Promise<CertificateChecks> {
  try {
    const scope: FleetReadScope = { required: [], optional: ['nodes', 'files'] };
    const sources = toCertificateSources(buildView(await readSources(context, scope), scope));
    const balancers = listLoadBalancers(sources.files, sources.nodes);
    const findings = [...listProblems(sources), ...(await checkAccess(context, balancers, sources))];
    return { findings, ...checkHttps(balancers, sources) };
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    const findings: Note[] = [{ severity: 'note', text: `cannot check certificates: ${error.message}`, remedy: '' }];
    return { findings, productionNotes: [], https: undefined };
  }
}

function report(severity: Note['severity'], text: string, balancers: readonly LoadBalancer[], remedy = ''): Note[] {
  const names = balancers.map(({ name }) => name);
  return names.length === 0 ? [] : [{ severity, text: `${text}: ${formatNameList(names)}`, remedy }];
}

function listProblems({ files }: CertificateSources): Note[] {
  const nodes = new Map<string, Set<string>>();
  for (const { node, record } of files) {
    for (const text of record?.routing?.certificateProblems ?? [])
      nodes.set(text, (nodes.get(text) ?? new Set()).add(node));
  }
  // Often only the issuer knows the cause, which the other load balancers' symptoms must not crowd out.
  const hasCause = (text: string): number => Number(text.includes(': '));
  const texts = [...nodes]
    .sort(([a], [b]) => hasCause(b) - hasCause(a))
    .slice(0, LISTED_PROBLEMS_MAX)
    .map(([text, own]) => `certificate problem on ${formatNameList([...own])}: ${sanitizeForTerminal(text)}`);
  if (nodes.size > texts.length) texts.push(`additional certificate problems: ${nodes.size - texts.length}`);
  const remedy = 'Run rosterctl certificate list and rosterctl failing for details.';
  return texts.map((text, index) => ({ severity: 'warning', text, remedy: index === texts.length - 1 ? remedy : '' }));
}

/** A renderer whose group stores nothing does not need access. */
async function checkAccess(
  { client, call }: Context,
  balancers: readonly LoadBalancer[],
  { files }: CertificateSources,
): Promise<Note[]> {
  const withAccess = (access: string) => balancers.filter((each) => each.report?.access === access);
  const groups = new Set([...withAccess('denied'), ...withAccess('no-key-file')].flatMap(({ group }) => group ?? []));
  const used = new Set(balancers.filter(usesStoredCertificates).map(({ group }) => group));
  for (const group of groups) {
    const range = { ...prefixRange(formatGroupPrefix(group)), count_only: true };
    if ((await client.range(range, call).catch(ignoreDenial))?.count) used.add(group);
  }
  const troubled = new Set(files.flatMap(({ node, record }) => (record?.routing?.certificateProblems[0] ? node : [])));
  const hasProblems = (each: LoadBalancer): boolean =>
    troubled.has(each.node) || listUsed(each).some(({ state }) => isCertificateProblem(state));
  const denied = withAccess('denied').filter((each) => used.has(each.group) || hasProblems(each));
  const keyless = withAccess('no-key-file').filter(({ group }) => used.has(group));
  return [
    ...report(
      'warning',
      'load balancers may not read stored certificates',
      denied,
      `Run ${GRANT_COMMAND}, where ${GRANT_USER}.`,
    ),
    ...report(
      'note',
      'load balancers have no key file for stored certificates',
      keyless,
      'To serve them, set --secret-key-file.',
    ),
  ];
}

const listUsed = (balancer: LoadBalancer): CertificateEntry[] =>
  balancer.report?.entries.filter(({ state }) => state !== 'unused') ?? [];

const usesStoredCertificates = (balancer: LoadBalancer): boolean =>
  listUsed(balancer).some(({ source }) => source === 'acme' || source === 'imported');

/** Judges each load balancer by its own report, because their route policies may differ. */
function checkHttps(
  balancers: readonly LoadBalancer[],
  { hasAllFiles, nowMs }: CertificateSources,
): Omit<CertificateChecks, 'findings'> {
  const storing = new Set(balancers.filter(usesStoredCertificates).map(({ group }) => group));
  const lockedOut = balancers.filter(
    (each) => each.report?.access === 'denied' && listUsed(each).length === 0 && storing.has(each.group),
  );
  const secure = balancers.filter((each) => listUsed(each).length > 0);
  const plain = balancers.filter((each) => each.report?.entries.length === 0 && !lockedOut.includes(each));
  const silent = balancers.filter((each) => each.report === undefined);
  const productionNotes = [
    ...report('note', 'load balancers that report no HTTPS hosts', plain),
    ...report('note', 'cannot check HTTPS without a valid report', silent),
  ];
  if (!hasAllFiles) {
    const text = `cannot check HTTPS without read permission on ${PUBLISHED_PREFIX}`;
    productionNotes.push({ severity: 'note', text, remedy: '' });
  }
  if (secure.length === 0) return { productionNotes, https: undefined };
  const isBroken = ({ state, expiresMs = nowMs }: CertificateEntry): boolean =>
    (isCertificateProblem(state) && state !== 'expiring') || expiresMs < nowMs;
  const failing = [...secure.filter((each) => listUsed(each).some(isBroken)), ...lockedOut];
  const doubtful = [...secure.filter((each) => !isConfirmed(each)), ...silent];
  const list = (own: readonly LoadBalancer[]): string => formatNameList(own.map(({ name }) => name));
  if (failing.length > 0)
    return { productionNotes, https: { result: 'fail', detail: `incomplete on ${list(failing)}` } };
  if (doubtful.length === 0 && hasAllFiles) return { productionNotes, https: { result: 'pass' } };
  const detail = doubtful.length > 0 ? `not confirmed by ${list(doubtful)}` : 'some reports cannot be read';
  return { productionNotes, https: { result: 'unknown', detail } };
}

function isConfirmed(balancer: LoadBalancer): boolean {
  const { doubt, report: own } = balancer;
  // Omitted entries are no worse than the last one listed.
  const isRestValid = own?.omitted === 0 || ['valid', 'unused'].includes(own?.entries.at(-1)?.state ?? '');
  const isServed = ({ state, isServed: seen }: CertificateEntry): boolean =>
    seen === true && (state === 'valid' || state === 'expiring');
  return doubt === undefined && isRestValid && listUsed(balancer).every(isServed);
}

/**
 * The `doctor` command: queries each member's status and reports problems with suggested fixes. findings.ts interprets
 * the responses.
 */
import { X509Certificate } from 'node:crypto';
import type { Command } from 'commander';
import type { Member } from '../../../client/index.ts';
import { RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { fetchServerTime, fetchText } from '../../connection/http.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { wrapText } from '../../output/wrap.ts';
import { checkUpgradeReadiness, type Note } from './before-upgrade.ts';
import { type CertificateChecks, checkCertificates } from './certificate-checks.ts';
import { type ClusterReport, collectFindings, type EndpointReport } from './findings.ts';
import { checkHosts } from './host-checks.ts';
import { checkNodes } from './node-checks.ts';
import { parseMemberReadiness, parseProblems, parseProductionSettings } from './problems.ts';
import { checkProduction, formatChecklist } from './production.ts';
import { checkRollouts } from './rollout-checks.ts';
import { checkTemplates } from './template-checks.ts';
import { checkTokens } from './token-checks.ts';
import { checkTrafficAccess } from './traffic-checks.ts';

interface DoctorFlags {
  readonly beforeUpgrade?: boolean;
  readonly production?: boolean;
}

/** Number of reads per member. The fastest read is taken as the member's latency. */
const PROBE_COUNT = 3;

const UPGRADE_READY_MESSAGE =
  'Ready to upgrade. Upgrade one member at a time, and run rosterctl doctor after each one.';
const UPGRADE_NOT_READY_MESSAGE = 'Not ready to upgrade. Fix the errors above before you upgrade any member.';

export function addDoctorCommand(program: Command, context: Context): void {
  program
    .command('doctor')
    .description('Diagnoses cluster problems and suggests fixes')
    .option('--before-upgrade', 'also check that the cluster is ready for a rolling upgrade')
    .option(
      '--production',
      'also require authentication, TLS, separate peer trust, compaction, a recent backup, an odd number of voters, and valid certificates on the load balancers that use HTTPS',
    )
    .addHelpText(
      'after',
      '\nExits with code 1 if there are errors, and 0 otherwise.\n\nExample:\n  $ rosterctl --endpoints a:2379 doctor',
    )
    .action((flags: DoctorFlags) => doctor(context, flags));
}

async function doctor(context: Context, { beforeUpgrade: upgrade, production }: DoctorFlags): Promise<void> {
  const { format, endpoints } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  const members = await listMembers(context);
  const advertised = members.flatMap(({ clientURLs }) => clientURLs);
  // Check user-supplied endpoints even if no member advertises them, because the user's applications connect to them.
  const known = new Set(advertised.map(normalizeEndpoint));
  const targets = [...endpoints.filter((endpoint) => !known.has(normalizeEndpoint(endpoint))), ...new Set(advertised)];
  const examined = dedupeEndpoints(await Promise.all(targets.map((endpoint) => probeEndpoint(context, endpoint))));
  const examination = { members, examined, given: endpoints, certificate: inspectClientCertificate(context) };
  const found: Note[] = [...collectFindings(examination), ...(upgrade ? checkUpgradeReadiness(examination) : [])];
  // If no member is readable, the findings above already explain the problem.
  const readable = examined.flatMap(({ endpoint, status, readError }) => (status && !readError ? endpoint : []));
  let certificates: CertificateChecks | undefined;
  if (readable.length > 0) {
    found.push(...(await checkNodes(context)), ...(await checkRollouts(context)), ...(await checkTokens(context)));
    found.push(...(await checkTemplates(context)), ...(await checkHosts(context, readable)));
    certificates = await checkCertificates(context);
    found.push(...certificates.findings, ...(production ? certificates.productionNotes : []));
    // The status is unknown if the user may not read it, which implies authentication.
    if ((await readAuthStatus(context)) !== false) found.push(...(await checkTrafficAccess(context)));
  }
  const hasErrors = found.some(({ severity }) => severity === 'wrong');
  const checklist = production ? checkProduction(examination, await readAuthStatus(context), certificates?.https) : [];
  if (format === 'json') context.print(JSON.stringify([...found, ...checklist]));
  else {
    const reached = new Set(examined.flatMap(({ status }) => status?.header?.member_id ?? []));
    printFindings(context, found, reached.size, members.length);
    if (upgrade) context.print(hasErrors ? UPGRADE_NOT_READY_MESSAGE : UPGRADE_READY_MESSAGE);
    if (production) context.print(['', 'Production checklist:', ...formatChecklist(checklist)].join('\n'));
  }
  if (hasErrors || checklist.some(({ result }) => result !== 'pass')) throw new CommandError('');
}

/**
 * Deduplicates endpoints that reach the same member, such as 127.0.0.1 and localhost. Among endpoints with the same
 * outcome, keeps the last one that served metrics, which is an advertised URL rather than a load balancer.
 */
function dedupeEndpoints(examined: readonly EndpointReport[]): EndpointReport[] {
  const identify = ({ endpoint, status, readError }: EndpointReport) =>
    status?.header ? [status.header.cluster_id, status.header.member_id, readError === undefined].join() : endpoint;
  const withMetrics = examined.filter(({ problems }) => problems !== undefined);
  return [...new Map([...examined, ...withMetrics].map((one) => [identify(one), one])).values()];
}

async function readAuthStatus({ client, call }: Context): Promise<boolean | undefined> {
  try {
    return (await client.call(rpcs.authStatus, {}, call)).enabled;
  } catch (error) {
    if (error instanceof RosterError) return undefined;
    throw error;
  }
}

const normalizeEndpoint = (endpoint: string): string => endpoint.replace(/^https?:\/\//, '').replace(/\/$/, '');

/** Lists the members through any reachable endpoint, even without quorum. Returns an empty list if none responds. */
async function listMembers(context: Context): Promise<Member[]> {
  try {
    return (await context.client.memberList({ serializable: true, ...context.call })).members;
  } catch (error) {
    if (error instanceof RosterError) return [];
    throw error;
  }
}

async function probeEndpoint(context: Context, endpoint: string): Promise<EndpointReport> {
  const target = { endpoint, ...context.call };
  const examined: EndpointReport = { endpoint, alarms: [] };
  try {
    examined.status = await context.client.status(endpoint, context.call);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    examined.error = error;
    return examined;
  }
  try {
    const times: number[] = [];
    for (let i = 0; i < PROBE_COUNT; i++) {
      const started = performance.now();
      await context.client.range({ key: 'health' }, target);
      times.push(performance.now() - started);
    }
    examined.readMs = Math.min(...times);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    if (error.code !== 'PermissionDenied') examined.readError = error;
  }
  try {
    examined.alarms = (await context.client.call(rpcs.alarm, {}, target)).alarms;
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
  }
  const metrics = await fetchText(context, endpoint, '/metrics').catch(() => '');
  const { roster } = examined.status;
  examined.problems = parseProblems(metrics);
  examined.settings = parseProductionSettings(metrics);
  examined.readiness = parseMemberReadiness(metrics);
  if (roster !== undefined) examined.release = `Roster ${roster.release}`;
  examined.clockSkewMs = await measureClockSkew(context, endpoint);
  return examined;
}

/** Returns the validity period of the client certificate passed to rosterctl. */
function inspectClientCertificate({ globals }: Context): ClusterReport['certificate'] {
  const cert = globals.tls?.cert;
  if (cert === undefined) return undefined;
  const { validFrom, validTo } = new X509Certificate(Buffer.from(cert as string));
  return { fromMs: Date.parse(validFrom), toMs: Date.parse(validTo), nowMs: Date.now() };
}

/**
 * Estimates the server's clock skew from the Date header of an HTTP response. Returns undefined if the header is
 * unavailable.
 */
async function measureClockSkew(context: Context, endpoint: string): Promise<number | undefined> {
  const startedMs = Date.now();
  const date = await fetchServerTime(context, endpoint, '/version').catch(() => undefined);
  const midpointMs = (startedMs + Date.now()) / 2;
  return date === undefined ? undefined : date - midpointMs;
}

const SEVERITY_LABELS = { wrong: 'Error', warning: 'Warning', note: 'Note' };

function printFindings(context: Context, found: readonly Note[], reached: number, members: number): void {
  const order = Object.keys(SEVERITY_LABELS);
  for (const { severity, text, remedy } of found.toSorted(
    (a, b) => order.indexOf(a.severity) - order.indexOf(b.severity),
  )) {
    const finding = `${SEVERITY_LABELS[severity]}: ${text}. ${remedy}`.trimEnd();
    // When output is piped, keep each finding on one line for grep.
    const { columns } = context.io.stdout as { columns?: number };
    context.print(columns ? wrapText(finding, columns - 2).join('\n  ') : finding);
  }
  if (found.every(({ severity }) => severity === 'note')) {
    context.print(`${reached}/${Math.max(members, reached)} members healthy`);
  }
}

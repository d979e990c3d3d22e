/** The `failing` command: lists the fleet's problems. It reads only records, so it works with any etcd cluster. */
import type { Command } from 'commander';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import { mayHaveRoutes } from '../../../model/fleet/route-status.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import { listProblems } from '../../../model/problems/list-problems.ts';
import { type IdleService, listIdleServices } from '../../../model/problems/service-problems.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { unsupportedFormatError } from '../../output/print.ts';
import { quote } from '../services/format.ts';
import type { FleetView } from '../services/read-fleet.ts';
import { listFiles } from '../services/read-routes.ts';
import { describeProblems, formatIssue } from './issues.ts';
import { readProblemSources } from './read-problems.ts';

const HELP = `
Lists the same problems as the console: instances that are unhealthy, have
crashed or have expired; unreachable nodes, stale readers and agent problems;
files that failed to update; routes that are refused, answer 503 or fail real
requests; unusable certificates; and halted, paused or blocked rollouts.
Instances that are drained or in maintenance are not problems.

A service name also selects the rollout group of that name. File failures
require a watching renderer, with --publish on etcd.
Exits with code 1 if anything is failing, and 0 otherwise.

Example:
  $ rosterctl failing shop`;

export function addFailingCommand(program: Command, context: Context): void {
  program
    .command('failing [service]')
    .description('Lists what is wrong with services, routes, files and rollouts')
    .addHelpText('after', HELP)
    .action((service: string | undefined) => listFailures(context, service));
}

export async function listFailures(context: Context, service: string | undefined): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupportedFormatError(format);
  if (service?.includes('/') || service === '') {
    throw new CommandError('failing expects a single service name, without slashes', Exit.BAD_ARGUMENTS);
  }
  const { view, sources } = await readProblemSources(context, service);
  const issues = await describeProblems(context, listProblems(sources, service));
  const idle = listIdleServices(view, listFiles(view)).filter(({ name }) => name === (service ?? name));
  const isFound = issues.length + idle.length > 0 || sources.groups.some(({ group }) => group === service);
  // An unknown service is only a warning, because an agent with a different prefix or layout may leave no trace of a
  // healthy service.
  const isComplete = DEFAULT_ROOTS.every((root) => sources.wasRead(`${root}${service}/`));
  if (service !== undefined && isComplete && !isFound && !isKnownService(view, service)) {
    context.warn(`Warning: service ${quote(service)} not found; check the name with "rosterctl service list"`);
  }
  for (const each of idle) context.warn(sanitizeForTerminal(describeIdle(each)));
  if (sources.wasRead(PUBLISHED_PREFIX) && lacksLoadBalancer(view, service))
    context.warn('Note: routes are declared, but no load balancer reports that it serves them');
  if (format === 'json') context.print(JSON.stringify(issues));
  else for (const issue of issues) for (const line of formatIssue(issue)) context.print(line);
  if (issues.length > 0) throw new CommandError('');
  if (format === 'simple') context.print(`No failing ${service === undefined ? 'services' : 'instances'} reported.`);
}

const isKnownService = ({ services, nodes }: FleetView, name: string): boolean =>
  services.some((each) => each.name === name) ||
  nodes.some(({ processes }) => processes.some((each) => Object.hasOwn(each.services, name)));

const lacksLoadBalancer = (view: FleetView, only: string | undefined): boolean =>
  listFiles(view).every(({ record }) => record?.routing === undefined) &&
  view.services.some((service) => service.name === (only ?? service.name) && mayHaveRoutes(service, []));

const describeIdle = ({ name, cause }: IdleService): string =>
  cause === 'drained'
    ? `Note: all instances of ${quote(name)} are drained or in maintenance`
    : `Note: ${quote(name)} has no instances, so its routes answer 503`;

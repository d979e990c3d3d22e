/**
 * Adds the backends of plain routes, which HAProxy 3.4 can do at runtime. Such a backend gets everything but its
 * servers from a `defaults` section, which cannot have the rule that selects a canary. Canaries are backups, so that rule has no
 * effect until the backend gets one, and HAProxy is reloaded then.
 */
import { type HaproxyBackend, type HaproxySection, parseSection } from './config.ts';
import { findTable, LIVE_TABLE_EXTENSION, requireTable } from './live-tables.ts';
import { buildSilentStep, type HaproxySession, runSteps } from './session.ts';

/** The built-in template gives its `defaults` section this name if HAProxy can add backends. */
export const ROUTE_DEFAULTS = 'roster_route';
export const CANARY_SELECTION = 'use-server %[var(txn.canary)] if { var(txn.canary) -m found }';

/** An entry in the live table lasts exactly as long as the backend lacks the rule, even if the renderer restarts. */
const formatMark = (backend: string): string => `${backend}/added`;

/** Returns undefined unless the section can be added at runtime. */
export function parseDynamicBackend(section: HaproxySection): HaproxyBackend | undefined {
  if (section.defaults?.origin !== ROUTE_DEFAULTS) return undefined;
  const { structure, backend } = parseSection(section);
  const hasBackups = backend?.servers.values().some(({ options }) => options.has('backup'));
  return structure.slice(1).join('\n') === CANARY_SELECTION && !hasBackups ? backend : undefined;
}

/** No request reaches the backends until the route table names them. */
export async function addBackends(session: HaproxySession, names: readonly string[]): Promise<void> {
  if (names.length === 0) return;
  const table = await requireTable(session, LIVE_TABLE_EXTENSION);
  const steps = names.flatMap((name) => [
    buildSilentStep(`add map ${table} ${formatMark(name)} 1`),
    { command: `add backend ${name} from ${ROUTE_DEFAULTS}`, wanted: /New backend registered/ },
    { command: `publish backend ${name}`, wanted: /Backend published/ },
  ]);
  // The first releases of 3.4 call the command experimental.
  await runSteps(session, [buildSilentStep('experimental-mode on'), ...steps]);
}

/** Returns one of the backends that has been added since the last reload. */
export async function findAddedBackend(
  session: HaproxySession,
  names: ReadonlySet<string>,
): Promise<string | undefined> {
  const table = names.size === 0 ? undefined : await findTable(session, LIVE_TABLE_EXTENSION);
  if (table === undefined) return undefined;
  const responses = await session.run(Array.from(names, (name) => `get map ${table} ${formatMark(name)}`));
  return [...names].find((_name, at) => !responses[at]!.includes('found=no'));
}

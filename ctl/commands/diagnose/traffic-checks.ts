/** Detects load balancers that may not write route owners and failing requests, and users that may not read them, for `doctor`. */
import { prefixRange } from '../../../client/kv/key.ts';
import { hasCode, RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import { type Permission, PermissionType } from '../../../core/wire/messages.ts';
import { listGrants } from '../../../model/access/presets.ts';
import { type LoadBalancer, listLoadBalancers } from '../../../model/fleet/load-balancers.ts';
import type { ReportedFile } from '../../../model/fleet/route-renderers.ts';
import type { Traffic } from '../../../model/fleet/traffic.ts';
import { ANALYSES_PREFIX, TRAFFIC_PREFIX } from '../../../model/traffic/prefix.ts';
import type { Context } from '../../context/context.ts';
import { formatScopeFlags, inferScope } from '../../etcdctl/v3/preset-scope.ts';
import { formatPresetRole } from '../../etcdctl/v3/preset-user.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { GRANT_COMMAND, GRANT_USER } from '../services/certificate-format.ts';
import { formatNameList } from '../services/format.ts';
import { buildView, type FleetReadScope, readSources } from '../services/read-fleet.ts';
import { readTraffic } from '../services/read-traffic.ts';
import type { Note } from './before-upgrade.ts';

export const LISTED_USERS_MAX = 20;

/** Only warns, because routing and rollouts work without these permissions. Requires authentication to be enabled. */
export async function checkTrafficAccess(context: Context): Promise<Note[]> {
  try {
    const scope: FleetReadScope = { required: [], optional: ['nodes', 'files'] };
    const { records, nodes } = buildView(await readSources(context, scope), scope);
    const files = records.filter((part) => part.kind === 'file');
    const balancers = listLoadBalancers(files, nodes);
    const traffic = await readTraffic(context);
    if (balancers.length + traffic.verdicts.length + traffic.findings.length === 0) return [];
    // This fails for any user but root, who can also read all the records above.
    const readers = await checkReaders(context);
    return [...(await checkPublishers(context, balancers, files, traffic)), ...readers];
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    const reason = hasCode(error, 'PermissionDenied', 'UserEmpty') ? ' without the root role' : `: ${error.message}`;
    return [{ severity: 'note', text: `cannot check the permissions on ${TRAFFIC_PREFIX}${reason}`, remedy: '' }];
  }
}

/** A report does not name its user, but a load balancer with the permission publishes the states of its routes. */
async function checkPublishers(
  context: Context,
  balancers: readonly LoadBalancer[],
  files: readonly ReportedFile[],
  { verdicts }: Traffic,
): Promise<Note[]> {
  const publishing = new Set(verdicts.map(({ node }) => node));
  const silent = balancers.filter(({ node, doubt }) => doubt === undefined && !publishing.has(node));
  if (silent.length === 0) return [];
  const scope: FleetReadScope = { required: ['instances'] };
  const { services } = buildView(await readSources(context, scope), scope);
  const routed = services.filter(({ instances }) => instances.some(({ instance }) => instance?.routes?.length));
  const hasRoutes = ({ record }: ReportedFile): boolean =>
    record?.routing !== undefined &&
    routed.some(({ name }) => record.servicesTruncated || Object.hasOwn(record.services ?? {}, name));
  const names = silent
    .filter(({ node }) => files.some((file) => file.node === node && hasRoutes(file)))
    .map(({ name }) => name);
  if (names.length === 0) return [];
  const text = `load balancers do not record route owners or report failing requests, which requires write permission on ${TRAFFIC_PREFIX}`;
  const remedy = `Run ${GRANT_COMMAND}, where ${GRANT_USER}. They report within a minute.`;
  return [{ severity: 'warning', text: `${text}: ${formatNameList(names)}`, remedy }];
}

async function checkReaders(context: Context): Promise<Note[]> {
  const { client, call } = context;
  const { users } = await client.call(rpcs.userList, {}, call);
  const existing = new Set((await client.call(rpcs.roleList, {}, call)).roles);
  const notes: Note[] = [];
  for (const user of users) {
    // `registrator exec --config`, which halts rollouts, needs both presets.
    const isReader = (['agent', 'application'] as const).every((preset) =>
      existing.has(formatPresetRole(preset, user)),
    );
    if (isReader) notes.push(...(await checkReader(context, user)));
  }
  if (notes.length <= LISTED_USERS_MAX) return notes;
  const text = `additional users that cannot read failing requests: ${notes.length - LISTED_USERS_MAX}`;
  const remedy = 'Fix the others, and run rosterctl doctor again.';
  return [...notes.slice(0, LISTED_USERS_MAX), { severity: 'warning', text, remedy }];
}

async function checkReader({ client, call }: Context, user: string): Promise<Note[]> {
  const { roles } = await client.call(rpcs.userGet, { name: user }, call);
  if (roles.includes('root')) return [];
  const byRole = new Map<string, readonly Permission[]>();
  for (const role of roles) byRole.set(role, (await client.call(rpcs.roleGet, { role }, call)).perm);
  const granted = [...byRole.values()].flat();
  const scope = inferScope(byRole.get(formatPresetRole('agent', user)) ?? []);
  if (scope === undefined) return [];
  const missing = listGrants('agent', scope)
    .map(({ prefix }) => prefix)
    .filter((prefix) => prefix.startsWith(TRAFFIC_PREFIX) && !mayRead(granted, prefix));
  if (missing.length === 0) return [];
  const effect = missing.every((prefix) => prefix.startsWith(ANALYSES_PREFIX))
    ? 'its rollouts get no canary analysis'
    : 'failing requests do not halt its rollouts';
  const text = `user ${user} cannot read ${formatNameList(missing)}, so ${effect}`;
  // Without the scope flags, the command would extend the role to all services and nodes.
  const command = ['rosterctl user add', quoteShellWord(user), '--preset agent', ...formatScopeFlags(scope)];
  return [
    { severity: 'warning', text: sanitizeForTerminal(text), remedy: sanitizeForTerminal(`Run: ${command.join(' ')}`) },
  ];
}

function mayRead(permissions: readonly Permission[], prefix: string): boolean {
  const wanted = prefixRange(prefix);
  return permissions.some(
    ({ permType, key, range_end }) =>
      permType !== PermissionType.values.WRITE &&
      key <= wanted.key &&
      (range_end === '\0' || range_end >= wanted.range_end),
  );
}

/**
 * The /health, /livez and /readyz probes, with etcd's checks, messages and status codes. Each request checks the
 * current state; nothing is cached.
 */
import type { Context, Hono } from 'hono';
import { RosterError } from '../../../core/errors.ts';
import { AlarmType } from '../../../core/wire/messages.ts';
import type { RpcContext } from '../rpc/context.ts';
import type { HealthCounts } from './health-counts.ts';

export type HealthContext = Pick<RpcContext, 'identity' | 'node' | 'machine' | 'isLearner' | 'quota'> & {
  /** The metrics URLs open before the client URLs. */
  readonly isServingClients: () => boolean;
};

/** Returns the failure reason, or '' if the check passes. */
type Check = (context: HealthContext) => string | Promise<string>;

const LIVEZ_CHECKS: Readonly<Record<string, Check>> = {
  serializable_read: (context) => checkRange(context, true),
};
const READYZ_CHECKS: Readonly<Record<string, Check>> = {
  client_listener: ({ isServingClients }) => (isServingClients() ? '' : 'the client URLs are not open yet'),
  data_corruption: ({ machine }) =>
    machine.alarms.list(AlarmType.values.CORRUPT).length > 0 ? 'alarm activated: CORRUPT' : '',
  linearizable_read: (context) => checkRange(context, false),
  // Exceeding the quota does not fail this check: reads still work, and every member rejects writes alike.
  disk_space: ({ quota }) => (quota?.isDiskFull === true ? 'the disk is full: this member is rejecting writes' : ''),
  non_learner: ({ isLearner }) => (isLearner() ? 'not supported for learner' : ''),
  serializable_read: (context) => checkRange(context, true),
};

/** etcd has no such checks, so each is listed only when it fails or is the only check requested. */
const OWN_CHECKS = ['client_listener', 'disk_space'];

const ALARM_REASONS: ReadonlyMap<number, string> = new Map([
  [AlarmType.values.NOSPACE, 'NOSPACE'],
  [AlarmType.values.CORRUPT, 'CORRUPT'],
]);

/** Adds the probes to `app`. */
export function mountProbes(app: Hono, context: HealthContext, counts: HealthCounts): void {
  app.get('/health', async (c) => {
    const excluded = new Set(c.req.queries('exclude'));
    // Liveness probes use the serializable check, and must not restart a member that waits for a quorum.
    const isSerializable = c.req.query('serializable') === 'true';
    const reason =
      (await findUnhealthyReason(context, isSerializable, excluded)) ||
      (isSerializable || context.isServingClients() ? '' : 'STARTING');
    counts.recordHealth(reason === '');
    if (reason === '') return c.json({ health: 'true', reason });
    return c.text(`${JSON.stringify({ health: 'false', reason })}\n`, 503);
  });
  app.all('/health', methodNotAllowed);
  // Clients check the ID before they send credentials to a member that they have learned about.
  app.use('/livez', (c, next) => {
    c.header('X-Etcd-Cluster-Id', context.identity.clusterId.toString(16));
    return next();
  });
  mountChecks(app, 'livez', LIVEZ_CHECKS, context, counts);
  mountChecks(app, 'readyz', READYZ_CHECKS, context, counts);
}

/**
 * Returns why the member is unhealthy, or '' if there are no alarms, there is a leader and a read succeeds (etcd's
 * /health; see "Monitoring etcd" in its docs). Ignores the alarms in `excluded`. A serializable check does not require
 * a leader.
 */
export async function findUnhealthyReason(
  context: Pick<RpcContext, 'node' | 'machine'>,
  serializable: boolean,
  excluded: ReadonlySet<string> = new Set(),
): Promise<string> {
  for (const { alarm } of context.machine.alarms.list()) {
    const name = ALARM_REASONS.get(alarm) ?? 'UNKNOWN';
    if (!excluded.has(name)) return `ALARM ${name}`;
  }
  if (!serializable && context.node.status().leader === 0n) return 'RAFT NO LEADER';
  const error = await checkRead(context, serializable);
  return error === '' ? '' : `RANGE ERROR:${error}`;
}

function mountChecks(
  app: Hono,
  type: 'livez' | 'readyz',
  checks: Readonly<Record<string, Check>>,
  context: HealthContext,
  counts: HealthCounts,
): void {
  const respond = async (c: Context, names: readonly string[]) => {
    const all = await Promise.all(names.map(async (name) => ({ name, error: await checks[name]!(context) })));
    const results = all.filter(({ name, error }) => !OWN_CHECKS.includes(name) || error !== '' || names.length === 1);
    for (const { name, error } of results) counts.recordCheck(type, name, error === '');
    const lines = results.map(({ name, error }) =>
      error === '' ? `[+]${name} ok\n` : `[-]${name} failed: ${error}\n`,
    );
    const headers = { 'X-Content-Type-Options': 'nosniff' };
    // Go's http.Error adds another newline.
    if (results.some(({ error }) => error !== '')) return c.text(`${lines.join('')}\n`, 503, headers);
    return c.text(`${c.req.query('verbose') === undefined ? '' : lines.join('')}ok\n`, 200, headers);
  };
  const names = Object.keys(checks);
  app.get(`/${type}`, (c) => {
    const excluded = new Set(c.req.queries('exclude'));
    return respond(
      c,
      names.filter((name) => !excluded.has(name)),
    );
  });
  app.all(`/${type}`, methodNotAllowed);
  for (const name of names) {
    app.get(`/${type}/${name}`, (c) => respond(c, [name]));
    app.all(`/${type}/${name}`, methodNotAllowed);
  }
}

function methodNotAllowed(c: Context): Response {
  return c.text('Method Not Allowed\n', 405, { Allow: 'GET' });
}

async function checkRange(context: HealthContext, serializable: boolean): Promise<string> {
  const error = await checkRead(context, serializable);
  return error === '' ? '' : `range error: ${error}`;
}

/** Performs a read that returns no data. Resolves to the error message, or '' on success. */
function checkRead({ node, machine }: Pick<RpcContext, 'node' | 'machine'>, serializable: boolean): Promise<string> {
  return new Promise((resolve) => {
    const read = (error?: RosterError) => {
      const result = error ?? machine.store.range('health', '', { countOnly: true });
      if (result instanceof RosterError) resolve(result.message);
      else resolve(typeof result === 'string' ? result : '');
    };
    if (serializable) read();
    else node.linearizableRead(read);
  });
}

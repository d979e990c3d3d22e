/** Applies changes to a running HAProxy through its runtime socket. */
import type { ServerChange, Update } from './changes.ts';
import { addBackends, findAddedBackend } from './dynamic-backends.ts';
import { loadTable } from './live-tables.ts';
import { formatServer, type HaproxyServer, haveSameAddress, haveSameOptions } from './server.ts';
import { buildSilentStep, HaproxySession, runSteps, type Step } from './session.ts';
import { isSameWorker, readWorker, waitForWorker } from './worker.ts';

const DELETED_RESPONSE = /Server deleted|No such server/;
const BUSY_RESPONSE = /still has connections/;
const DELETED_OR_BUSY_RESPONSE = new RegExp(`${DELETED_RESPONSE.source}|${BUSY_RESPONSE.source}`);
/** Maximum number of removed servers waiting for their connections to close. A reload clears them. */
export const DRAINING_SERVERS_MAX = 10_000;
/** Maximum number of server deletions retried per update, because each attempt pauses all HAProxy threads. */
const RETRIES_MAX = 8;
/** Maximum time to wait for a reload that overlaps an update. */
const RELOAD_WAIT_MS = 60_000;

/** Tracks one HAProxy between two reloads. After an error, its state is unknown and it must be reloaded. */
export class HaproxyRuntime {
  readonly #socketPath: string;
  /**
   * Removed servers, by ID, that HAProxy could not delete yet because they had connections. They are in maintenance
   * mode.
   */
  readonly #drainingServers = new Map<string, HaproxyServer>();

  constructor(socketPath: string) {
    this.#socketPath = socketPath;
  }

  /**
   * Adds before it removes, so that a backend is never empty, and a table never names a missing one. Resolves with a reason if
   * HAProxy needs a reload instead.
   */
  async apply({ servers, addedBackends, tables }: Update): Promise<string | undefined> {
    if ([servers, addedBackends, tables].every(({ length }) => length === 0)) return undefined;
    const filterByKind = (kind: ServerChange['kind']) => servers.filter((change) => change.kind === kind);
    const session = new HaproxySession(this.#socketPath);
    try {
      await session.open();
      const worker = await readWorker(session);
      const backups = filterByKind('add').filter(({ server }) => server.options.has('backup'));
      const added = await findAddedBackend(session, new Set(backups.map(({ backend }) => backend.name)));
      if (added !== undefined) return `${added} was added at runtime, and gets its first canary`;
      await addBackends(session, addedBackends);
      await this.#add(session, filterByKind('add'));
      await runSteps(session, [
        ...filterByKind('move').map(buildAddressStep),
        ...filterByKind('weigh').map(buildWeightStep),
      ]);
      await resetHealth(session, filterByKind('move'));
      await verifyMoves(session, filterByKind('move'));
      for (const table of tables) await loadTable(session, table);
      await this.#deleteDrained(session);
      await this.#remove(session, filterByKind('remove'));
      // A reload in progress may have read the previous file. A reload that starts after this check reads the new file.
      if (!isSameWorker(worker, await waitForWorker(this.#socketPath, RELOAD_WAIT_MS))) {
        throw new Error('HAProxy was reloaded during the update');
      }
      return undefined;
    } finally {
      session.close();
    }
  }

  /** Servers that are still busy go to the end of the queue. */
  async #deleteDrained(session: HaproxySession): Promise<void> {
    const oldest = [...this.#drainingServers].slice(0, RETRIES_MAX);
    const responses = await session.run(oldest.map(([id]) => `del server ${id}`));
    for (const [index, [id, server]] of oldest.entries()) {
      this.#drainingServers.delete(id);
      if (BUSY_RESPONSE.test(responses[index]!)) this.#drainingServers.set(id, server);
    }
  }

  /**
   * A removed server may still exist under the same name. If so, it is deleted first, or reused if it still has
   * connections.
   */
  async #add(session: HaproxySession, changes: readonly ServerChange[]): Promise<void> {
    const responses = await session.run(changes.map(({ id }) => `del server ${id}`));
    const numbers = await assignNumericIds(session, changes);
    const steps: Step[] = [];
    const moved: ServerChange[] = [];
    for (const [index, change] of changes.entries()) {
      const { id, server } = change;
      const draining = BUSY_RESPONSE.test(responses[index]!) ? this.#drainingServers.get(id) : undefined;
      this.#drainingServers.delete(id);
      if (draining === undefined) steps.push(buildAddStep(change, numbers.get(change)));
      else if (haveSameOptions(draining, server)) {
        steps.push(buildAddressStep(change), buildWeightStep(change));
        if (!haveSameAddress(draining, server)) moved.push(change);
      } else throw new Error(`${id}: cannot re-add the server with different options while it still has connections`);
    }
    await runSteps(session, steps);
    await verifyMoves(session, moved);
    await runSteps(session, changes.flatMap(buildStartSteps));
  }

  async #remove(session: HaproxySession, changes: readonly ServerChange[]): Promise<void> {
    await runSteps(session, changes.flatMap(buildStopSteps));
    const responses = await runSteps(session, changes.map(buildDeleteStep));
    for (const [index, { id, server }] of changes.entries()) {
      if (BUSY_RESPONSE.test(responses[index]!)) this.#drainingServers.set(id, server);
    }
    if (this.#drainingServers.size > DRAINING_SERVERS_MAX) {
      throw new Error(`more than ${DRAINING_SERVERS_MAX} removed servers still have connections`);
    }
  }
}

function buildAddStep({ id, server }: ServerChange, number: number | undefined): Step {
  const command = `add server ${id} ${formatServer(server)}${number === undefined ? '' : ` id ${number}`}`;
  return { command, wanted: /New server registered/ };
}

/**
 * A server declared in the file starts healthy, with checks running. A server added at runtime starts in maintenance
 * mode, with checks disabled.
 */
function buildStartSteps({ id, server: { options } }: ServerChange): Step[] {
  return [
    ...(options.has('check') ? [`enable health ${id}`] : []),
    ...(options.has('agent-check') ? [`enable agent ${id}`, `set server ${id} agent up`] : []),
    `set server ${id} state ready`,
  ].map(buildSilentStep);
}

function buildAddressStep({ id, server: { host, port } }: ServerChange): Step {
  return {
    command: `set server ${id} addr ${host} port ${port}`,
    wanted: /changed from|no need to change|nothing changed/,
  };
}

/**
 * Resets the health of moved servers, because failures at the old address do not apply to the new one. A server that
 * leaves maintenance mode is up until its first failed check, as after a reload, whereas `health up` would require
 * `fall` failed checks.
 */
async function resetHealth(session: HaproxySession, moves: readonly ServerChange[]): Promise<void> {
  for (const backend of new Set(moves.map((move) => move.backend))) {
    const rows = await session.readTable(`show servers state ${backend.name}`);
    const down = new Set(rows.filter((row) => row.srv_op_state === '0').map((row) => `${row.be_name}/${row.srv_name}`));
    const commands = moves
      .filter(({ id }) => down.has(id))
      .flatMap(({ id }) => [`set server ${id} state maint`, `set server ${id} state ready`]);
    await runSteps(session, commands.map(buildSilentStep));
  }
}

function buildWeightStep({ id, server }: ServerChange): Step {
  return buildSilentStep(`set server ${id} weight ${server.weight}`);
}

function buildStopSteps({ id, server }: ServerChange): Step[] {
  const commands = [
    ...(server.options.has('agent-check') ? [`disable agent ${id}`] : []),
    `set server ${id} state maint`,
  ];
  return commands.map((command) => ({ command, wanted: /^$|No such server/ }));
}

/** A server with an agent check must be deleted, because a late `ready` reply would take it out of maintenance mode. */
function buildDeleteStep({ id, server }: ServerChange): Step {
  return {
    command: `del server ${id}`,
    wanted: server.options.has('agent-check') ? DELETED_RESPONSE : DELETED_OR_BUSY_RESPONSE,
  };
}

/**
 * A move closes only idle connections. An active connection returns to the pool and keeps sending requests to the old
 * address for as long as traffic continues.
 */
async function verifyMoves(session: HaproxySession, moves: readonly ServerChange[]): Promise<void> {
  for (const backend of new Set(moves.map((move) => move.backend))) {
    if (!backend.isHttp) continue;
    const rows = await session.readTable(`show servers conn ${backend.name}`);
    const unused = rows.filter((row) => row.used_cur === '0' && row.idle_cur === '0');
    const unusedIds = new Set(unused.map((row) => row['bkname/svname']));
    const busy = moves.find((move) => move.backend === backend && !unusedIds.has(move.id));
    if (busy !== undefined) throw new Error(`${busy.id}: the server may still have connections to its old address`);
  }
}

/**
 * Assigns numeric IDs to the servers that `balance random` places on its hash ring. HAProxy 2.6 hashes the ID before
 * assigning one, so all added servers would otherwise share the same points, and most would receive no traffic.
 */
async function assignNumericIds(
  session: HaproxySession,
  adds: readonly ServerChange[],
): Promise<Map<ServerChange, number>> {
  const numbers = new Map<ServerChange, number>();
  for (const backend of new Set(adds.map((add) => add.backend))) {
    if (backend.algorithm !== 'random') continue;
    const rows = await session.readTable(`show servers state ${backend.name}`);
    const taken = new Set(rows.map((row) => Number(row.srv_id)));
    let number = 1;
    for (const add of adds.filter((change) => change.backend === backend)) {
      while (taken.has(number)) number++;
      numbers.set(add, number++);
    }
  }
  return numbers;
}

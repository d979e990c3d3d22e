/** Replaces the containers of a Compose service. It keeps no state, so a later run picks up from what Docker and the store show. */
import { shell } from '../../../core/util/shell-words.ts';
import { RosterError } from '../../../core/errors.ts';
import type { InstanceStatus } from '../../../model/fleet/instance-status.ts';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import { compareNames, groupBy } from '../../../model/grouping.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { printText } from '../../output/columns.ts';
import { waitUntilAdded, waitUntilRemoved } from '../services/balancer-waits.ts';
import { CONTAINER_DRAIN_CHANGE, commitChange } from '../services/change.ts';
import { formatNameList, formatQuantity } from '../services/format.ts';
import { type FleetView, readFleet, wasRead } from '../services/read-fleet.ts';
import { LastInstanceError, type RemainingFlags } from '../services/remaining.ts';
import { WAIT_TIMEOUT_MS, waitUntil } from '../services/wait-until.ts';
import { Analyses, RejectionError } from '../services/analysis.ts';
import { type ComposeContainer, ComposeService } from './compose-service.ts';
import {
  ALL_SERVICES,
  listServiceNames,
  readInstances,
  removeDrains,
  selectContainerInstances,
} from './container-instances.ts';
import { formatNewFaults, readRouteFaults, type RouteFaults } from './route-check.ts';

/** How long a rollback waits for open requests. */
const ROLLBACK_WAIT_MS = 30_000;
const HANGING_WAIT_MS = 3_000;
const SHOWN_LOGS_MAX = 3;

export interface DeployFlags {
  readonly replicas?: number;
  readonly timeout?: number;
  readonly dropRoutes?: boolean;
  readonly skipAnalysis?: boolean;
}

const formatNames = (containers: readonly ComposeContainer[]): string =>
  formatNameList(containers.map(({ name }) => name).sort(compareNames));

const coversAllServices = (view: FleetView): boolean => DEFAULT_ROOTS.every((root) => wasRead(view, root));

function createError(message: string, hint: string): CommandError {
  return Object.assign(new CommandError(message), { hint });
}

export class Deployment {
  readonly #context: Context;
  readonly #name: string;
  readonly #flags: DeployFlags;
  readonly #compose: ComposeService;
  readonly #analyses: Analyses;
  #old: readonly ComposeContainer[] = [];
  /** The services in which the old and the new containers are registered. A container can have one for each port. */
  #oldServices: readonly string[] = [];
  #newServices: readonly string[] = [];

  constructor(context: Context, name: string, flags: DeployFlags) {
    this.#context = context;
    this.#name = name;
    this.#flags = flags;
    this.#compose = new ComposeService(context, name);
    this.#analyses = new Analyses(context);
  }

  async run(): Promise<void> {
    const declared = await this.#compose.readReplicas();
    const { replicas = declared, skipAnalysis } = this.#flags;
    if (!(replicas >= 1)) throw new CommandError('the number of replicas must be at least 1', Exit.BAD_ARGUMENTS);
    await this.#removeLeftovers(replicas);
    if (this.#old.length > 0 && this.#oldServices.length === 0 && !skipAnalysis) await this.#requireAllServices();
    const known = await readRouteFaults(this.#context, this.#oldServices);
    try {
      for (const service of skipAnalysis ? [] : this.#oldServices) await this.#analyses.open(service, false);
      await this.#analyses.judge((step) => this.#start(step, replicas, known)).catch((error) => this.#rollBack(error));
      await this.#replace(replicas, known).catch((error: unknown) => {
        this.#context.warn(
          'The deploy is incomplete, and the new containers now get their full traffic. Fix the cause, and run it again.',
        );
        throw error;
      });
    } finally {
      await this.#analyses.close();
    }
    printText(this.#context, `Deployed ${this.#name}.`);
  }

  /** Compose would start stopped containers again. Those of a killed run were never judged, so they are no baseline. */
  async #removeLeftovers(replicas: number): Promise<void> {
    const all = await this.#compose.list();
    const instances = await readInstances(this.#context, all);
    const { stopped = [], running = [] } = Object.groupBy(all, ({ isStopped }) => (isStopped ? 'stopped' : 'running'));
    await removeDrains(this.#context, listServiceNames(instances), stopped);
    await this.#compose.remove(stopped);
    const isServing = ({ id }: ComposeContainer): boolean =>
      instances.some(({ instance, state }) => instance?.container === id && state === 'up');
    const older = running.filter(({ version }) => version !== running.at(-1)?.version);
    const newest = running.filter((container) => !older.includes(container));
    this.#old = running;
    if (
      older.filter(isServing).length >= replicas &&
      (await this.#tryDrain(await readInstances(this.#context, newest)))
    ) {
      this.#context.warn(`Removing ${formatNames(newest)}, which an earlier deploy has left.`);
      await this.#retire(this.#context, newest);
      this.#old = older;
    }
    this.#oldServices = listServiceNames(await readInstances(this.#context, this.#old));
  }

  /** Containers that seem unregistered may belong to another team's service, which this user could neither judge nor drain. */
  async #requireAllServices(): Promise<void> {
    if (coversAllServices(await readFleet(this.#context, ALL_SERVICES))) return;
    throw createError(
      `${formatNames(this.#old)} ${this.#old.length === 1 ? 'is' : 'are'} not registered in any service that the user may read`,
      'use a user with the agent preset for their service; if they are not registered at all, add --skip-analysis',
    );
  }

  async #start(context: Context, replicas: number, known: RouteFaults): Promise<void> {
    const { timeout = WAIT_TIMEOUT_MS, dropRoutes } = this.#flags;
    context.warn(`Starting ${formatQuantity(replicas, 'new container')}.`);
    await this.#compose.scale(this.#old.length + replicas);
    const added = await this.#listNew(this.#compose);
    if (added.length !== replicas)
      throw new CommandError(`Compose created ${formatQuantity(added.length, 'container')} instead of ${replicas}`);
    const instances = await waitUntil(context, ALL_SERVICES, timeout, (view) => {
      const missing = added.filter((container) => selectContainerInstances(view, [container]).length === 0);
      if (missing.length === 0) return { state: 'done', result: selectContainerInstances(view, added) };
      return {
        state: 'pending',
        reason: `no agent has registered ${formatNames(missing)}${coversAllServices(view) ? '' : ' in a service that the user may read'}`,
      };
    });
    this.#newServices = listServiceNames(instances);
    if (this.#lostServices.length > 0 && !dropRoutes) {
      const names = `as ${formatNameList(this.#newServices)} and not as ${formatNameList(this.#lostServices)}`;
      throw createError(
        `the new containers register ${names}`,
        'if you meant to change the name, the ports or the routes, add --drop-routes',
      );
    }
    for (const [service, own] of groupBy(instances, ({ name }) => name))
      await waitUntilAdded(
        context,
        service,
        own.map(({ id }) => id),
        timeout,
      );
    const broken = formatNewFaults(known.broken, (await readRouteFaults(context, this.#newServices)).broken);
    if (broken !== '') throw new CommandError(`the new containers have routes that are not served:${broken}`);
  }

  async #replace(replicas: number, known: RouteFaults): Promise<void> {
    const context = this.#context;
    // A route can be moved only to a service that declares it, so the new containers stay.
    const foreign = formatNewFaults(known.foreign, (await readRouteFaults(context, this.#newServices)).foreign);
    if (foreign !== '')
      throw createError(
        `the new containers have routes of another service:${foreign}`,
        'move a route only if this service should have it, or else remove it from the label; then run the same command again',
      );
    if (this.#old.length === 0) return;
    context.warn(`Draining ${formatNames(this.#old)}.`);
    for (const [service, own] of groupBy(await readInstances(context, this.#old), ({ name }) => name)) {
      const flags = {
        minRemaining: this.#lostServices.includes(service) ? 0 : replicas,
        force: this.#flags.dropRoutes === true,
      };
      await commitChange(context, own, CONTAINER_DRAIN_CHANGE, flags).catch((error: unknown) => {
        if (error instanceof LastInstanceError)
          error.hint = 'if the new containers lack a route, restore it, or add --drop-routes';
        throw error;
      });
    }
    // Only now, so that no browser meets both versions in between.
    await this.#analyses.close();
    await this.#retire(context, this.#old);
  }

  /** Has its own signal, because it also follows an interruption. Always rejects with `cause`. */
  async #rollBack(cause: unknown): Promise<never> {
    const context = this.#context.withSignal(new AbortController().signal);
    const compose = new ComposeService(context, this.#name);
    const isInterrupted = this.#context.io.signal.aborted;
    // rosterctl exits a few seconds after a signal, which may cut the rollback short.
    if (isInterrupted) context.warn('Interrupted. If any new containers remain, run the command again.');
    const added = await this.#listNew(compose);
    const isSafe = await this.#withdrawNew(context, added).catch(async (error: unknown) => {
      if (!(error instanceof CommandError || error instanceof RosterError)) throw error;
      context.warn(`Warning: cannot drain the new containers: ${error.message}`);
      // Docker still knows whether the old containers run.
      const running = (await compose.list()).filter(({ isStopped }) => !isStopped);
      return this.#old.length === 0 || running.some(({ id }) => this.#old.some((old) => old.id === id));
    });
    await this.#analyses.close();
    if (!isInterrupted) await this.#showLogs(compose, added);
    const isHanging = cause instanceof RejectionError && cause.verdict.reason === 'hanging';
    if (!isSafe) context.warn('Kept the new containers, because no others are serving.');
    else if (added.length > 0) {
      context.warn(`Removing ${formatNames(added)}.`);
      await this.#retire(context, added, isHanging ? HANGING_WAIT_MS : ROLLBACK_WAIT_MS);
    }
    if (cause instanceof RejectionError && isSafe)
      cause.hint = `the old containers are unchanged; to deploy anyway, run: ${shell`rosterctl deploy ${[this.#name]} --skip-analysis`}`;
    throw cause;
  }

  /** Resolves with false if the new containers are all that a service has left. */
  async #withdrawNew(context: Context, added: readonly ComposeContainer[]): Promise<boolean> {
    for (const [service, own] of groupBy(await readInstances(context, added), ({ name }) => name)) {
      // A service or a route that the old containers never had may lose its last instance.
      const flags = {
        force: true,
        minRemaining: this.#oldServices.includes(service) && own.some(({ state }) => state === 'up') ? 1 : 0,
      };
      if (!(await this.#tryDrain(own, flags, context))) return false;
    }
    return true;
  }

  async #tryDrain(
    instances: readonly InstanceStatus[],
    flags: RemainingFlags = {},
    context = this.#context,
  ): Promise<boolean> {
    try {
      if (instances.length > 0) await commitChange(context, instances, CONTAINER_DRAIN_CHANGE, flags);
      return true;
    } catch (error) {
      if (error instanceof LastInstanceError) return false;
      throw error;
    }
  }

  /** The containers must be drained. After `limitMs`, they are removed even if the cluster is unreachable. */
  async #retire(context: Context, containers: readonly ComposeContainer[], limitMs?: number): Promise<void> {
    const compose = new ComposeService(context, this.#name);
    const tolerate = (error: unknown): void => {
      if (limitMs === undefined || !(error instanceof CommandError || error instanceof RosterError)) throw error;
    };
    const instances = (await readInstances(context, containers).catch(tolerate)) ?? [];
    await waitUntilRemoved(context, instances, limitMs).catch(tolerate);
    await compose.stop(containers);
    await removeDrains(context, listServiceNames(instances), containers).catch(tolerate);
    await compose.remove(containers);
  }

  async #showLogs(compose: ComposeService, containers: readonly ComposeContainer[]): Promise<void> {
    for (const container of containers.slice(0, SHOWN_LOGS_MAX)) {
      const lines = await compose.readLogEnd(container);
      if (lines.length > 0)
        this.#context.warn([`End of the log of ${formatNames([container])}:`, ...lines].join('\n  '));
    }
  }

  async #listNew(compose: ComposeService): Promise<ComposeContainer[]> {
    return (await compose.list()).filter(({ id }) => !this.#old.some((old) => old.id === id));
  }

  get #lostServices(): string[] {
    return this.#oldServices.filter((name) => !this.#newServices.includes(name));
  }
}

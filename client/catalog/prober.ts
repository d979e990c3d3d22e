/** Checks that held instances still accept TCP connections. */
import type { ProbeResult } from '../../model/holds/catalog-state.ts';
import type { InstanceList } from '../../model/holds/instance-list.ts';
import type { TrackedInstance } from '../../model/holds/tracked-instance.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import type { ConnectProbe } from '../transport/tcp-probe.ts';

export const PROBE_INTERVAL_MS = 5_000;
const PROBE_JITTER_MS = 1_000;
/** Maximum number of concurrent probes. Each uses a file descriptor. */
export const PROBES_MAX = 256;

type OnResult = (list: InstanceList, held: TrackedInstance, result: ProbeResult) => void;

interface Target {
  readonly ip: string;
  readonly port: number;
  readonly instances: Map<TrackedInstance, InstanceList>;
  timer: NodeJS.Timeout | undefined;
}

export class Prober {
  readonly #probe: ConnectProbe;
  readonly #onResult: OnResult;
  readonly #stop = new AbortController();
  readonly #targets = new Map<string, Target>();
  readonly #dueTargets = new Set<Target>();
  #activeProbeCount = 0;

  constructor(probe: ConnectProbe, onResult: OnResult) {
    this.#probe = probe;
    this.#onResult = onResult;
  }

  /** Probes the list's held instances for as long as they are held. */
  add(list: InstanceList): void {
    for (const held of list.held) {
      if (!list.needsProbe(held)) continue;
      const { ip, port } = held.instance;
      const address = formatEndpoint(held.instance);
      let target = this.#targets.get(address);
      if (target === undefined) {
        target = { ip, port, instances: new Map(), timer: undefined };
        this.#targets.set(address, target);
        this.#dueTargets.add(target);
      }
      target.instances.set(held, list);
    }
    this.#startDueProbes();
  }

  close(): void {
    this.#stop.abort();
    for (const { timer } of this.#targets.values()) clearTimeout(timer);
  }

  #startDueProbes(): void {
    for (const target of this.#dueTargets) {
      if (this.#activeProbeCount === PROBES_MAX || this.#stop.signal.aborted) return;
      this.#dueTargets.delete(target);
      if (pruneInstances(target) > 0) void this.#run(target);
      else this.#targets.delete(formatEndpoint(target));
    }
  }

  async #run(target: Target): Promise<void> {
    this.#activeProbeCount++;
    const result = await this.#probe(target.ip, target.port, this.#stop.signal);
    this.#activeProbeCount--;
    if (this.#stop.signal.aborted) return;
    pruneInstances(target);
    if (result !== undefined) for (const [held, list] of target.instances) this.#onResult(list, held, result);
    const repeat = (): void => {
      this.#dueTargets.add(target);
      this.#startDueProbes();
    };
    target.timer = setTimeout(repeat, PROBE_INTERVAL_MS + Math.random() * PROBE_JITTER_MS).unref();
    this.#startDueProbes();
  }
}

/** Drops instances that are no longer held at this address. Returns the number remaining. */
function pruneInstances(target: Target): number {
  for (const [held, list] of target.instances) {
    const isKept = list.instances.get(held.instance.id) === held && held.isHeld;
    if (!isKept || formatEndpoint(held.instance) !== formatEndpoint(target)) target.instances.delete(held);
  }
  return target.instances.size;
}

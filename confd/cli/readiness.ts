/** Decides what `/ready` answers. Reading the answer changes nothing, so it does not depend on earlier requests. */
import { readFileOrEmpty } from '../../lib/files/read-file.ts';
import type { UnitStatus } from '../render/unit-types.ts';
import { askProxy, ProxyProbe } from '../routes/proxy-probe.ts';
import { PROBE_RULE } from '../routes/route-probe.ts';

type TargetState = Pick<UnitStatus, 'dest' | 'state' | 'rollout'>;

export class Readiness {
  /** Undefined until the resource files have been read. */
  #targets: readonly string[] | undefined;
  #proxyFiles: readonly string[] = [];
  /** The targets that have been usable. They stay so, because the old file remains if a new version fails. */
  #usable = new Set<string>();
  #probe: { readonly port: number; readonly probe: ProxyProbe } | undefined;

  /** What is awaited. A load balancer's other files do not count, because it serves without them. */
  get missing(): string[] {
    const required = this.#proxyFiles.length > 0 ? this.#proxyFiles : this.#targets;
    if (required === undefined) return ['the first render'];
    const files = required.filter((dest) => !this.#usable.has(dest));
    return this.#probe?.probe.isAnswering === false ? [...files, 'an answer from the proxy'] : files;
  }

  /** Set while the proxy does not answer. */
  get problem(): string | undefined {
    return this.#probe?.probe.problem;
  }

  /**
   * `files` are the proxy's configuration files, and `port` is where it is probed. A file that an earlier run rendered has
   * routes already, unlike a distribution's default file, or the one with which a proxy waits for its first routes.
   */
  setProxy(files: readonly string[], port: number | undefined): void {
    for (const file of files)
      if (!this.#proxyFiles.includes(file) && PROBE_RULE.test(readFileOrEmpty(file))) this.#usable.add(file);
    this.#proxyFiles = files;
    const probedPort = files.length === 0 ? undefined : port;
    if (probedPort === this.#probe?.port) return;
    void this.close();
    if (probedPort !== undefined) this.#probe = { port: probedPort, probe: new ProxyProbe(() => askProxy(probedPort)) };
  }

  /** A target whose rollout deliberately keeps the old file also counts as usable. Forgets removed targets. */
  setTargets(targets: readonly TargetState[]): void {
    for (const { dest, state, rollout } of targets) {
      const isKept = state === 'waiting' && (rollout === 'waiting' || rollout === 'halted');
      if (state === 'in sync' || isKept) this.#usable.add(dest);
    }
    this.#targets = targets.map(({ dest }) => dest);
    // A renderer that is stopping or starting may not list all its targets.
    if (targets.length > 0 && targets.every(({ state }) => state === 'in sync')) this.#usable = new Set(this.#targets);
  }

  /** Under steady changes, a target is in sync too briefly for {@link setTargets} to see it. */
  recordReload(dests: readonly string[]): void {
    for (const dest of dests) this.#usable.add(dest);
    this.#probe?.probe.retry();
  }

  async close(): Promise<void> {
    const closing = this.#probe?.probe.close();
    this.#probe = undefined;
    await closing;
  }
}

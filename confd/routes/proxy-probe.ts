/**
 * Checks that the proxy answers at all. Unlike route-probe.ts, this needs no routes, and so no store, and its result does
 * not depend on whether the latest change has been loaded.
 */
import { request } from 'node:http';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { describeUnreachable } from './probing/host-probe.ts';
import { OWN_HOST, toProbeRequest } from './route-probe.ts';

const INTERVAL_MS = 1_000;
/**
 * A reload can drop a connection, and all load balancers reload together. Failures are counted instead of timed, so that a
 * stalled renderer does not blame its proxy.
 */
export const FAILURES_IN_A_ROW = 3;

/** Never rejects. Resolves with the reason if there is no response. */
type Ask = () => Promise<string | undefined>;

export function askProxy(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const call = request(toProbeRequest(port, OWN_HOST), (response) => {
      response.on('error', () => {}).resume();
      resolve(undefined);
    });
    call.on('error', (error) => resolve(describeUnreachable(error).reason)).end();
  });
}

export class ProxyProbe {
  readonly #ask: Ask;
  readonly #task = new ScheduledTask(() => this.#run(), { unref: true });
  #hasAnswered = false;
  #failures = 0;
  #problem: string | undefined;

  constructor(ask: Ask) {
    this.#ask = ask;
    this.#task.runNow();
  }

  /** False until the first answer. */
  get isAnswering(): boolean {
    return this.#hasAnswered && this.#problem === undefined;
  }

  get problem(): string | undefined {
    return this.#problem;
  }

  /** Called after a reload, which may have opened the port. */
  retry(): void {
    if (!this.isAnswering) this.#task.runNow();
  }

  close(): Promise<void> {
    return this.#task.close();
  }

  async #run(): Promise<void> {
    const reason = await this.#ask();
    this.#hasAnswered ||= reason === undefined;
    this.#failures = reason === undefined ? 0 : this.#failures + 1;
    this.#problem = this.#failures >= FAILURES_IN_A_ROW ? reason : undefined;
    this.#task.runIn(INTERVAL_MS);
  }
}

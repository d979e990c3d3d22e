/** Counts probe requests and their results, for the metrics etcd_server_health_* and etcd_server_healthcheck*. */

export interface CheckCount {
  readonly type: string;
  readonly name: string;
  success: number;
  error: number;
  /** Result of the last check. */
  isHealthy: boolean;
}

export class HealthCounts {
  successes = 0;
  failures = 0;
  readonly #checks = new Map<string, CheckCount>();

  /** Checks that have run at least once. */
  get checks(): Iterable<CheckCount> {
    return this.#checks.values();
  }

  /** Records the result of a /health request. */
  recordHealth(isHealthy: boolean): void {
    if (isHealthy) this.successes++;
    else this.failures++;
  }

  /** Records the result of a /livez or /readyz check. */
  recordCheck(type: 'livez' | 'readyz', name: string, well: boolean): void {
    const key = `${type}/${name}`;
    let count = this.#checks.get(key);
    if (count === undefined) {
      count = { type, name, success: 0, error: 0, isHealthy: well };
      this.#checks.set(key, count);
    }
    count.isHealthy = well;
    if (well) count.success++;
    else count.error++;
  }
}

/** The agent's own node, which is known without querying the store. */
import type { NodeReporter } from '../../client/presence/node-reporter.ts';
import type { NodeDetails } from '../../model/fleet/node-details.ts';
import type { CheckResult } from '../../model/services/check-result.ts';

/** Listing the network interfaces is slow on a host with many containers. */
const ADDRESS_TTL_MS = 10_000;

export class LocalNode {
  readonly name: string;
  readonly #findAddress: () => string | undefined;
  readonly #listeners: (() => void)[] = [];
  #details: NodeDetails;
  #addressFoundMs = performance.now();

  constructor(
    name: string,
    fixed: Pick<NodeDetails, 'meta' | 'isServer' | 'datacenter'>,
    findAddress: () => string | undefined,
  ) {
    this.name = name;
    this.#findAddress = findAddress;
    this.#details = { address: findAddress(), ...fixed, checks: [] };
  }

  get details(): NodeDetails {
    return this.#details;
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  setChecks(checks: readonly CheckResult[]): void {
    if (checks !== this.#details.checks) this.#update({ checks });
  }

  /** Publishes this node's details in the node record. */
  reportTo(reporter: NodeReporter): void {
    const details = (): NodeDetails => {
      this.#refreshAddress();
      return this.#details;
    };
    reporter.addSources({ details });
    reporter.refresh();
    this.onChange(() => reporter.refresh());
  }

  #refreshAddress(): void {
    if (performance.now() - this.#addressFoundMs < ADDRESS_TTL_MS) return;
    this.#addressFoundMs = performance.now();
    const address = this.#findAddress();
    if (address !== this.#details.address) this.#update({ address });
  }

  #update(change: Partial<NodeDetails>): void {
    this.#details = { ...this.#details, ...change };
    for (const listener of this.#listeners) listener();
  }
}

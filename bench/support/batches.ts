/** Registers instances through a store's HTTP transaction API. */

/** Consul limits a transaction to 64 operations, and an instance takes two. */
const INSTANCES_PER_TXN = 32;

export async function sendInBatches<Instance>(
  method: string,
  url: string,
  instances: readonly Instance[],
  toBody: (batch: readonly Instance[]) => object,
): Promise<void> {
  for (let at = 0; at < instances.length; at += INSTANCES_PER_TXN) {
    const body = JSON.stringify(toBody(instances.slice(at, at + INSTANCES_PER_TXN)));
    const response = await fetch(url, { method, body });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${url}: ${response.status} ${text}`);
  }
}

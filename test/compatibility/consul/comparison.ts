/** Sends each request to Consul and to Roster, and fails on any mismatch that differences.ts does not explain. */
import { isDeepStrictEqual } from 'node:util';
import { Backoff, sleep } from '../../../lib/async/wait.ts';
import { eventually } from '../../registrator/wait.ts';
import { readEnvInteger } from '../../support/tier.ts';
import { type Datacenter, NODES, type NodeName } from './datacenter.ts';
import { DIFFERENCES, type Mismatch } from './differences.ts';
import { type Fields, getItemId, isObject, NormalizingClient, type Request } from './normalizing-client.ts';
import { NAMES, type State } from './requests.ts';

const CONVERGENCE_TIMEOUT_MS = 1_000 * readEnvInteger('ROSTER_CONSUL_WAIT', 40);
const CONCURRENT_READS = 16;
/** Maximum number of mismatches listed in an error message. */
const REPORTED_MISMATCHES_MAX = 25;

export class Comparison {
  readonly #consul: NormalizingClient;
  readonly #roster: NormalizingClient;
  readonly #history: Request[] = [];

  constructor(consul: Datacenter, roster: Datacenter) {
    this.#consul = new NormalizingClient(consul);
    this.#roster = new NormalizingClient(roster);
  }

  async change(request: Request): Promise<void> {
    this.#history.push(request);
    for (const side of [this.#consul, this.#roster]) side.step = this.#history.length;
    const mismatches = await this.#compare(request);
    if (mismatches.length > 0) throw this.#createMismatchError(mismatches);
  }

  /** Retries each read until both sides agree. */
  async waitForConvergence(reads: readonly Request[]): Promise<void> {
    const backoff = new Backoff(5, 500);
    let deadline: number | undefined;
    for (let pending = reads; pending.length > 0;) {
      const mismatches: Mismatch[] = [];
      for (let at = 0; at < pending.length; at += CONCURRENT_READS) {
        const batch = pending.slice(at, at + CONCURRENT_READS).map((read) => this.#compare(read));
        mismatches.push(...(await Promise.all(batch)).flat());
      }
      if (mismatches.length === 0) return;
      deadline ??= performance.now() + CONVERGENCE_TIMEOUT_MS;
      if (performance.now() > deadline) throw this.#createMismatchError(mismatches);
      pending = [...new Set(mismatches.map(({ request }) => request))];
      await sleep(backoff.next());
    }
  }

  /**
   * Waits until Consul's catalog has synced with its agents. Until then, both sides could agree on a stale response.
   */
  async waitForCatalogSync(): Promise<State> {
    const [h1, h2] = await Promise.all(
      NODES.map((node) => eventually(`Consul syncs ${node}`, () => this.#readIfSynced(node))),
    );
    const { body: tagsByName } = await this.#consul.send({ node: 'h1', method: 'GET', path: 'catalog/services' });
    return {
      registered: Object.keys(Object(tagsByName)),
      services: { h1: h1!.services, h2: h2!.services },
      checks: { h1: h1!.checks, h2: h2!.checks },
      renamedServices: (await Promise.all(NAMES.map((name) => this.#findRenamedServices(name)))).flat(),
      sessions: (await this.#list('h1', 'session/list')).map(({ ID }) => String(ID)),
    };
  }

  async #readIfSynced(node: NodeName): Promise<{ services: string[]; checks: Fields[] } | undefined> {
    const services = await this.#list(node, 'agent/services');
    const checks = await this.#list(node, 'agent/checks');
    const listed = [
      ...(await this.#list(node, `catalog/node/${node}`, 'Services')),
      ...(await this.#list(node, `health/node/${node}`)),
    ];
    const summarize = (items: Fields[]) =>
      items
        .filter(({ ID }) => ID !== 'consul')
        .map(({ ID, Tags, CheckID, Status }) => `${ID ?? CheckID} ${Tags ?? Status}`)
        .sort();
    const local = [...services, ...checks, { CheckID: 'serfHealth', Status: 'passing' }];
    if (!isDeepStrictEqual(summarize(local), summarize(listed))) return undefined;
    return {
      services: services.map(({ ID }) => String(ID)),
      checks: checks.filter(({ Type }) => Type !== 'maintenance'),
    };
  }

  async #findRenamedServices(name: string): Promise<string[]> {
    const checks = (await this.#list('h1', `health/service/${name}`)).flatMap(({ Checks }) => Checks as Fields[]);
    const stale = checks.filter(({ ServiceName }) => ServiceName !== '' && ServiceName !== name);
    return stale.flatMap(({ ServiceName }) => [name.toLowerCase(), String(ServiceName).toLowerCase()]);
  }

  async #list(node: NodeName, path: string, field?: string): Promise<Fields[]> {
    const { body } = await this.#consul.send({ node, method: 'GET', path });
    return Object.values(Object(field === undefined ? body : Object(body)[field]));
  }

  async #compare(request: Request): Promise<Mismatch[]> {
    const send = (side: NormalizingClient, name: string) =>
      side.send(request).catch((error) => ({ status: `${name}: ${error}` }));
    const [consul, roster] = await Promise.all([send(this.#consul, 'Consul'), send(this.#roster, 'Roster')]);
    return findUnexplainedMismatches({
      request,
      answers: { consul, roster },
      path: '',
      parents: { consul: {}, roster: {} },
      consul,
      roster,
    });
  }

  #createMismatchError(mismatches: readonly Mismatch[]): Error {
    const format = ({ node, method, path, body = '' }: Request) =>
      `${node} ${method} ${path} ${body.replaceAll('\n', ' ')}`;
    const formatValue = (value: unknown) => JSON.stringify(Array.isArray(value) ? value.map(getItemId) : value);
    const distinct = new Map(
      mismatches.map((mismatch) => [
        `Consul ${formatValue(mismatch.consul)}, Roster ${formatValue(mismatch.roster)}`,
        mismatch,
      ]),
    );
    const lines = [...distinct]
      .slice(0, REPORTED_MISMATCHES_MAX)
      .map(
        ([values, { request, path, parents }]) =>
          `! ${format(request)}${path} (${getItemId(parents.consul)}): ${values}`,
      );
    const steps = this.#history.map((request, index) => `${index + 1}. ${format(request)}`);
    return new Error(['Roster differs from Consul after these steps:', ...steps, ...lines].join('\n'));
  }
}

function findUnexplainedMismatches(mismatch: Mismatch): Mismatch[] {
  const { path, consul, roster } = mismatch;
  if (isDeepStrictEqual(consul, roster) || DIFFERENCES.some(({ explains }) => explains?.(mismatch))) return [];
  if (!isObject(consul) || !isObject(roster) || consul.length !== roster.length) return [mismatch];
  return Object.keys({ ...consul, ...roster }).flatMap((name) =>
    findUnexplainedMismatches({
      ...mismatch,
      path: `${path}.${name}`,
      parents: { consul, roster },
      consul: consul[name],
      roster: roster[name],
    }),
  );
}

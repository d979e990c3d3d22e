/**
 * A client for one side of the comparison. It normalizes values and orderings that vary even between two runs of
 * Consul.
 */
import { rename, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { type Answer as DnsRecord, type RecordType, streamDecode, streamEncode } from 'dns-packet';
import type { Datacenter, NodeName } from './datacenter.ts';

/**
 * In `path` and `body`, `<session N>` is a placeholder for the session created in step N, and `<index KEY>` for the
 * key's ModifyIndex.
 */
export interface Request {
  readonly node: NodeName;
  /** FILE writes a definition file and reloads the agent. For DNS, the path is `TYPE NAME`. */
  readonly method: 'GET' | 'PUT' | 'DELETE' | 'DNS' | 'FILE' | 'RESTART';
  readonly path: string;
  readonly body?: string | undefined;
}

export interface NormalizedResponse {
  readonly status: number | string;
  readonly body?: unknown;
  readonly hasIndex?: boolean;
}

export type Fields = Readonly<Record<string, unknown>>;

const DNS_TIMEOUT_MS = 40_000;
const UUID = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;
const UNKNOWN_SESSION = '11111111-1111-1111-1111-111111111111';

export const isObject = (value: unknown): value is Fields => typeof value === 'object' && value !== null;

export class NormalizingClient {
  step = 0;
  readonly #datacenter: Datacenter;
  /** Placeholders by session ID. */
  readonly #sessions = new Map<string, string>();
  /** The step in which each key or session index first appeared. */
  readonly #indexSteps = new Map<unknown, number>();

  constructor(datacenter: Datacenter) {
    this.#datacenter = datacenter;
  }

  async send(request: Request): Promise<NormalizedResponse> {
    const { node, method, path, body } = request;
    const { dir, servicesDir, ports } = this.#datacenter.agents[node];
    switch (method) {
      case 'DNS':
        return queryDns(ports.dns, path);
      case 'RESTART':
        await this.#datacenter.start([node]);
        return { status: 'ready' };
      case 'FILE':
        await writeFile(join(dir, path), body!);
        await rename(join(dir, path), join(servicesDir, path));
        return this.#sendHttp({ node, method: 'PUT', path: 'agent/reload' });
      default:
        return this.#sendHttp(request);
    }
  }

  async #sendHttp({ node, method, path, body }: Request): Promise<NormalizedResponse> {
    const init = { method, body: body === undefined ? null : await this.#expand(body) };
    const response = await this.#datacenter.fetch(node, `/v1/${await this.#expand(path)}`, init);
    const raw = await response.text();
    if (path === 'session/create' && response.ok) this.#sessions.set(JSON.parse(raw).ID, `<session ${this.step}>`);
    const text = raw
      .trim()
      .replace(UUID, (id) => this.#sessions.get(id) ?? '<uuid>')
      .replace(/"Flags":(\d+)/g, '"Flags":"$1"')
      .replace(/modify index \d+ != \d+/g, 'modify index <index> != <index>');
    const isJson = response.headers.get('content-type')?.startsWith('application/json');
    return {
      status: response.status,
      hasIndex: Number(response.headers.get('x-consul-index')) > 0,
      body: isJson ? this.#normalize(JSON.parse(text), path) : text,
    };
  }

  async #expand(template: string): Promise<string> {
    const findSessionId = (placeholder: string) => [...this.#sessions].find(([, name]) => name === placeholder)?.[0];
    let text = template.replace(/<session \d+>/g, (placeholder) => findSessionId(placeholder) ?? UNKNOWN_SESSION);
    for (const [placeholder, key] of template.matchAll(/"?<index ([^>]+)>"?/g)) {
      const entries = await (await this.#datacenter.fetch('h1', `/v1/kv/${encodeURI(key!)}`)).text();
      text = text.replace(placeholder, entries === '' ? '0' : JSON.parse(entries)[0].ModifyIndex);
    }
    return text;
  }

  #normalize(value: unknown, path: string): unknown {
    if (Array.isArray(value)) {
      if (path.startsWith('catalog/services')) return value.toSorted();
      const items = value.map((item) => this.#normalize(item, path));
      const isOrdered = /^(?:kv|txn)/.test(path) || !items.every(isObject);
      return isOrdered ? items : items.toSorted((a, b) => (getItemId(a) < getItemId(b) ? -1 : 1));
    }
    if (!isObject(value)) return value;
    const fields = Object.entries(value).map(([name, field]) => {
      if (name === 'ContentHash') return [name, typeof field];
      if (name !== 'CreateIndex' && name !== 'ModifyIndex') return [name, this.#normalize(field, path)];
      // The catalog's indexes depend on how agents batch their updates.
      if (/^(?:catalog|health|agent)/.test(path)) return [name, typeof field];
      if (!this.#indexSteps.has(field)) this.#indexSteps.set(field, this.step);
      return [name, `<step ${this.#indexSteps.get(field)}>`];
    });
    return Object.fromEntries(fields);
  }
}

/** Identifies a node, instance, check or session within a list. */
export function getItemId(item: unknown): string {
  if (!isObject(item)) return typeof item === 'string' ? item : '';
  const { Node, Service, CheckID, ServiceID, ID, Name } = item;
  return [Node, Service, CheckID ?? ServiceID ?? ID ?? Name].map(getItemId).join(' ').trim();
}

/** Uses TCP because Consul returns a random subset of records over UDP. */
async function queryDns(port: number, question: string): Promise<NormalizedResponse> {
  const [type, name] = question.split(' ') as [RecordType, string];
  const socket = connect(port, '127.0.0.1');
  socket.setTimeout(DNS_TIMEOUT_MS, () => socket.destroy());
  socket.write(streamEncode({ type: 'query', questions: [{ type, name }] }));
  let received = Buffer.alloc(0);
  for await (const chunk of socket) {
    received = Buffer.concat([received, chunk]);
    const packet = received.length > 2 ? streamDecode(received) : null;
    if (packet === null) continue;
    const { rcode, answers = [], additionals = [] } = packet as typeof packet & { rcode: string };
    return { status: rcode, body: toRecordSet(answers, additionals) };
  }
  throw new Error(`no answer to ${question}`);
}

/** Returns the records keyed by `TYPE DATA`. For an SRV record, the data includes the target's address. */
function toRecordSet(answers: readonly DnsRecord[], additionals: readonly DnsRecord[]): Fields {
  const glue = new Map(
    additionals.flatMap((record) =>
      record.type === 'A' || record.type === 'AAAA' ? [[record.name, record.data]] : [],
    ),
  );
  const entries = answers.flatMap((record): [string, Fields][] => {
    if (record.type === 'OPT') return [];
    const { name, type, data, ttl } = record;
    if (type !== 'SRV') return [[`${type} ${JSON.stringify(data)}`, { name, ttl }]];
    const { priority, weight, port, target } = data;
    const address = target.endsWith('.consul') ? glue.get(target) : target;
    return [[`SRV ${priority} ${weight} ${port} ${address}`, { name, ttl, target }]];
  });
  return Object.fromEntries(entries);
}

/** Decides which events outside a service's own keys concern that service. */
import { listReferencedServices } from '../fleet/named-services.ts';
import { InvalidRecord } from '../invalid-record.ts';
import { PUBLISHED_PREFIX, parsePublishedTemplate, parsePublisherNode } from '../renderer-report.ts';
import { parseDeclaredRoutes, toWildcard } from '../routes/route.ts';
import { parseInstanceRecord } from '../services/layout.ts';
import { parseReads, READS_MAX, READS_PREFIX } from '../services/reads.ts';
import { parseTrafficRecord } from '../traffic/records.ts';
import { type TimelineChange, type TimelineEvent, toKeyText } from './event.ts';

/** Limit on each of the sets. */
const NAMES_MAX = 10_000;

export class ServiceScope {
  /** The keys and prefixes that the service reads, up to {@link READS_MAX}. */
  readonly reads = new Set<string>();
  readonly #name: string;
  readonly #roots: readonly string[];
  readonly #nodes = new Set<string>();
  /** The hosts of its routes, and the wildcards that cover them. */
  readonly #hosts = new Set<string>();

  constructor(name: string, roots: readonly string[]) {
    this.#name = name;
    this.#roots = roots;
  }

  /** Learns from a current or past value of a key. */
  learn(bytes: string, value: string | undefined): void {
    if (value === undefined) return;
    const key = toKeyText(bytes);
    const add = (set: Set<string>, name: string | undefined, max = NAMES_MAX): void => {
      if (name && set.size < max) set.add(name);
    };
    if (key.startsWith(READS_PREFIX))
      for (const read of parseReads(key, value)?.keys ?? []) add(this.reads, read, READS_MAX);
    if (this.#isUsedBy(key, value)) add(this.#nodes, parsePublisherNode(key));
    const traffic = parseTrafficRecord(key, value);
    if (traffic?.kind === 'routes') add(this.#nodes, traffic.node);
    const root = this.#roots.find((each) => bytes.startsWith(each));
    const record = root === undefined ? undefined : parseInstanceRecord(toKeyText(bytes.slice(root.length)), value);
    if (record === undefined || record instanceof InvalidRecord) return;
    add(this.#nodes, record.instance.node);
    for (const { host } of parseDeclaredRoutes(record.instance.routes).routes)
      for (const name of [host, toWildcard(host)]) add(this.#hosts, name);
  }

  readsFrom(prefix: string): boolean {
    return this.reads
      .values()
      .some((read) => read.startsWith(prefix) || (read.endsWith('/') && prefix.startsWith(read)));
  }

  /** Whether the change is to the report of a file that uses the service. */
  isOwnFile({ key, before = '', after = '' }: TimelineChange): boolean {
    return this.#isUsedBy(key, after) || this.#isUsedBy(key, before);
  }

  /** The reader has already limited the other kinds of events to the service. */
  includes({
    kind,
    change,
    instances = [],
    nodes = [],
    subject = '',
    service,
    previousService,
  }: TimelineEvent): boolean {
    if (kind === 'route-moved') return [service, previousService].includes(this.#name);
    if (kind.startsWith('certificate-')) return subject.split(', ').some((name) => this.#hosts.has(name));
    if (change.key.startsWith(PUBLISHED_PREFIX)) return true;
    const isAboutNode = kind.startsWith('node-') || kind.startsWith('renderer-');
    return !isAboutNode || instances.length > 0 || nodes.some((node) => this.#nodes.has(node));
  }

  #isUsedBy(key: string, value: string): boolean {
    const report = key.startsWith(PUBLISHED_PREFIX) ? parsePublishedTemplate(value) : undefined;
    if (report === undefined) return false;
    const usesAll = report.routing !== undefined || report.otherServices !== undefined;
    return usesAll || listReferencedServices(report).includes(this.#name);
  }
}

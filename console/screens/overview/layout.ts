/**
 * Layout of the topology diagram, in pixels from its top edge. The store's lines and connectors are derived from it.
 */
import type { RenderedFile } from '../../fleet/files.ts';
import type { Problem } from '../../fleet/problems.ts';
import type { Service } from '../../fleet/services.ts';
import { fromText } from '../../store/bytes.ts';

/** Row heights for a service, a file, and any failing item. The first two are odd so that a 1 px line stays sharp. */
const SERVICE = 15;
const FILE = 25;
const BROKEN = 46;
/** Offset of the wire from the top of a failing row. */
const BROKEN_WIRE = 14;

/** Above this many services, healthy services are drawn as thin, unlabeled wires. */
const NAMED_MAX = 45;
const THIN = 3;
/** Maximum combined height of the thin wires. Beyond this, each wire represents several services. */
const THIN_ALL_MAX = 600;
/** Maximum number of failing services shown individually when there are too many services to label. */
const BROKEN_MAX = 12;

/** Above this many files, each healthy host collapses to a single row. */
const FILES_MAX = 24;
const HOSTS_MAX = 16;
/** Minimum host height: three lines of text next to the host's files. */
const HOST = 56;
const HOST_GAP_MAX = 55;
const HOST_GAP_MIN = 15;
const FILES_TOP_MAX = 112;

export interface ServiceRow {
  readonly service: Service;
  readonly problem: Problem | undefined;
  readonly top: number;
  readonly wire: number;
}

/** A run of healthy services, drawn without labels. */
export interface Band {
  readonly services: readonly Service[];
  readonly top: number;
  readonly height: number;
}

export interface FileRow {
  readonly file: RenderedFile;
  readonly problem: Problem | undefined;
  readonly wire: number;
}

export interface HostRow {
  readonly host: string;
  readonly files: readonly RenderedFile[];
  /** Empty if the host is healthy and there are too many files to list individually. */
  readonly rows: readonly FileRow[];
  readonly top: number;
  readonly height: number;
}

export interface Layout {
  readonly services: readonly (ServiceRow | Band)[];
  /** Number of failing services that did not get a row. */
  readonly moreBroken: number;
  readonly hosts: readonly HostRow[];
  readonly moreHosts: number;
  readonly height: number;
}

export const isBand = (row: ServiceRow | Band): row is Band => 'services' in row;

export function layoutOf(
  services: readonly Service[],
  files: readonly RenderedFile[],
  problems: readonly Problem[],
): Layout {
  const of = (kind: Problem['kind']) =>
    new Map(problems.filter((each) => each.kind === kind).map((each) => [each.link[1]!, each]));
  const left = serviceRows(services, of('service'));
  const { hosts, moreHosts } = hostRows(files, of('file'), left.height);
  const last = hosts.at(-1);
  return { ...left, hosts, moreHosts, height: Math.max(left.height, last === undefined ? 0 : last.top + last.height) };
}

function serviceRows(services: readonly Service[], problems: ReadonlyMap<string, Problem>) {
  const isCrowded = services.length > NAMED_MAX;
  const thin = Math.min(THIN, THIN_ALL_MAX / Math.max(1, services.length - problems.size));
  const rows: (ServiceRow | Band)[] = [];
  let [top, shown, moreBroken] = [0, 0, 0];
  let calm: Service[] = [];
  const closeBand = () => {
    if (calm.length === 0) return;
    const height = Math.max(THIN, Math.round((calm.length * thin) / THIN) * THIN);
    rows.push({ services: calm, top, height });
    top += height;
    calm = [];
  };
  for (const service of services) {
    const problem = problems.get(fromText(service.name));
    if (problem === undefined && isCrowded) calm.push(service);
    else if (problem !== undefined && isCrowded && shown >= BROKEN_MAX) moreBroken++;
    else {
      closeBand();
      if (problem !== undefined) shown++;
      rows.push({ service, problem, top, wire: top + (problem === undefined ? SERVICE / 2 : BROKEN_WIRE) });
      top += problem === undefined ? SERVICE : BROKEN;
    }
  }
  closeBand();
  return { services: rows, moreBroken, height: top };
}

function hostRows(files: readonly RenderedFile[], problems: ReadonlyMap<string, Problem>, beside: number) {
  const byHost = new Map<string, RenderedFile[]>();
  for (const file of files) {
    const own = byHost.get(file.host);
    if (own === undefined) byHost.set(file.host, [file]);
    else own.push(file);
  }
  const needsRows = (own: readonly RenderedFile[]) =>
    own.some(({ id, state }) => problems.has(id) || state === 'waiting');
  const isCrowded = files.length > FILES_MAX;
  // Expanded hosts take priority over collapsed ones.
  const all = [...byHost].map(([host, own]) => ({ host, own, isOpen: !isCrowded || needsRows(own) }));
  const chosen = new Set(
    [...all.filter(({ isOpen }) => isOpen), ...all.filter(({ isOpen }) => !isOpen)].slice(0, HOSTS_MAX),
  );
  const shown = all.filter((each) => chosen.has(each));
  const heights = shown.map(({ own, isOpen }) =>
    isOpen
      ? Math.max(
          HOST,
          own.reduce((sum, { id }) => sum + (problems.has(id) ? BROKEN : FILE), 0),
        )
      : FILE,
  );
  const room = beside - heights.reduce((sum, height) => sum + height, 0);
  const gap = Math.round(Math.min(HOST_GAP_MAX, Math.max(HOST_GAP_MIN, room / (shown.length + 1))));
  const spare = room - gap * (shown.length - 1);
  let top = Math.round(Math.min(FILES_TOP_MAX, Math.max(0, spare / 2)));
  const hosts = shown.map(({ host, own, isOpen }, i): HostRow => {
    const [start, height] = [top, heights[i]!];
    top += height + gap;
    return { host, files: own, rows: isOpen ? fileRows(own, problems, start) : [], top: start, height };
  });
  return { hosts, moreHosts: all.length - shown.length };
}

function fileRows(files: readonly RenderedFile[], problems: ReadonlyMap<string, Problem>, start: number): FileRow[] {
  let top = start;
  return files.map((file) => {
    const problem = problems.get(file.id);
    const wire = top + (problem === undefined ? FILE / 2 : BROKEN_WIRE);
    top += problem === undefined ? FILE : BROKEN;
    return { file, problem, wire };
  });
}

/** Returns the wire position for a collapsed host. */
export const hostWire = ({ top }: HostRow): number => top + FILE / 2;

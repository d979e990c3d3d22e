/**
 * Layout of the topology diagram, in pixels from its top edge. The store's lines and connectors are derived from it.
 */
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import type { RenderedFile } from '../../fleet/files.ts';
import type { FleetProblem } from '../../fleet/problem-text.ts';
import { fromText } from '../../store/bytes.ts';

/** Row heights for a service, a file, and any failing item. The first two are odd so that a 1 px line stays sharp. */
const SERVICE_HEIGHT = 15;
const FILE_HEIGHT = 25;
const FAILING_HEIGHT = 46;
/** Offset of the wire from the top of a failing row. */
const FAILING_WIRE_OFFSET = 14;

/** Above this many services, healthy services are drawn as thin, unlabeled wires. */
const LABELED_SERVICES_MAX = 45;
const THIN_WIRE_HEIGHT = 3;
/** Maximum combined height of the thin wires. Beyond this, each wire represents several services. */
const THIN_WIRES_HEIGHT_MAX = 600;
/** Maximum number of failing services shown individually when there are too many services to label. */
const FAILING_ROWS_MAX = 12;

/** Above this many files, each healthy host collapses to a single row. */
const FILES_MAX = 24;
const HOSTS_MAX = 16;
/** Minimum host height: three lines of text next to the host's files. */
const HOST_HEIGHT_MIN = 56;
const HOST_GAP_MAX = 55;
const HOST_GAP_MIN = 15;
const FILES_TOP_MAX = 112;

export interface ServiceRow {
  readonly service: ServiceStatus;
  readonly problem: FleetProblem | undefined;
  readonly top: number;
  readonly wire: number;
}

/** A run of healthy services, drawn without labels. */
export interface Band {
  readonly services: readonly ServiceStatus[];
  readonly top: number;
  readonly height: number;
}

export interface FileRow {
  readonly file: RenderedFile;
  readonly problem: FleetProblem | undefined;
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

export interface OverviewLayout {
  readonly services: readonly (ServiceRow | Band)[];
  /** Number of failing services that did not get a row. */
  readonly moreBroken: number;
  readonly hosts: readonly HostRow[];
  readonly moreHosts: number;
  readonly height: number;
}

export const isBand = (row: ServiceRow | Band): row is Band => 'services' in row;

export function computeLayout(
  services: readonly ServiceStatus[],
  files: readonly RenderedFile[],
  problems: readonly FleetProblem[],
): OverviewLayout {
  // A file can have two problems, and the more serious one comes first.
  const indexProblems = (kind: FleetProblem['kind']) =>
    new Map(
      problems
        .toReversed()
        .filter((each) => each.kind === kind)
        .map((each) => [each.link[1]!, each]),
    );
  const left = layOutServices(services, indexProblems('service'));
  const { hosts, moreHosts } = layOutHosts(files, indexProblems('file'), left.height);
  const last = hosts.at(-1);
  return { ...left, hosts, moreHosts, height: Math.max(left.height, last === undefined ? 0 : last.top + last.height) };
}

function layOutServices(services: readonly ServiceStatus[], problems: ReadonlyMap<string, FleetProblem>) {
  const isCrowded = services.length > LABELED_SERVICES_MAX;
  const thin = Math.min(THIN_WIRE_HEIGHT, THIN_WIRES_HEIGHT_MAX / Math.max(1, services.length - problems.size));
  const rows: (ServiceRow | Band)[] = [];
  let [top, shown, moreBroken] = [0, 0, 0];
  let healthy: ServiceStatus[] = [];
  const closeBand = () => {
    if (healthy.length === 0) return;
    const height = Math.max(
      THIN_WIRE_HEIGHT,
      Math.round((healthy.length * thin) / THIN_WIRE_HEIGHT) * THIN_WIRE_HEIGHT,
    );
    rows.push({ services: healthy, top, height });
    top += height;
    healthy = [];
  };
  for (const service of services) {
    const problem = problems.get(fromText(service.name));
    if (problem === undefined && isCrowded) healthy.push(service);
    else if (problem !== undefined && isCrowded && shown >= FAILING_ROWS_MAX) moreBroken++;
    else {
      closeBand();
      if (problem !== undefined) shown++;
      rows.push({
        service,
        problem,
        top,
        wire: top + (problem === undefined ? SERVICE_HEIGHT / 2 : FAILING_WIRE_OFFSET),
      });
      top += problem === undefined ? SERVICE_HEIGHT : FAILING_HEIGHT;
    }
  }
  closeBand();
  return { services: rows, moreBroken, height: top };
}

function layOutHosts(
  files: readonly RenderedFile[],
  problems: ReadonlyMap<string, FleetProblem>,
  servicesHeight: number,
) {
  const byHost = new Map<string, RenderedFile[]>();
  for (const file of files) {
    const hostFiles = byHost.get(file.host);
    if (hostFiles === undefined) byHost.set(file.host, [file]);
    else hostFiles.push(file);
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
          HOST_HEIGHT_MIN,
          own.reduce((sum, { id }) => sum + (problems.has(id) ? FAILING_HEIGHT : FILE_HEIGHT), 0),
        )
      : FILE_HEIGHT,
  );
  const room = servicesHeight - heights.reduce((sum, height) => sum + height, 0);
  const gap = Math.round(Math.min(HOST_GAP_MAX, Math.max(HOST_GAP_MIN, room / (shown.length + 1))));
  const spare = room - gap * (shown.length - 1);
  let top = Math.round(Math.min(FILES_TOP_MAX, Math.max(0, spare / 2)));
  const hosts = shown.map(({ host, own, isOpen }, i): HostRow => {
    const [start, height] = [top, heights[i]!];
    top += height + gap;
    return { host, files: own, rows: isOpen ? layOutFiles(own, problems, start) : [], top: start, height };
  });
  return { hosts, moreHosts: all.length - shown.length };
}

function layOutFiles(
  files: readonly RenderedFile[],
  problems: ReadonlyMap<string, FleetProblem>,
  start: number,
): FileRow[] {
  let top = start;
  return files.map((file) => {
    const problem = problems.get(file.id);
    const wire = top + (problem === undefined ? FILE_HEIGHT / 2 : FAILING_WIRE_OFFSET);
    top += problem === undefined ? FILE_HEIGHT : FAILING_HEIGHT;
    return { file, problem, wire };
  });
}

/** Returns the wire position for a collapsed host. */
export const getHostWireY = ({ top }: HostRow): number => top + FILE_HEIGHT / 2;

/**
 * Draws the store between the services and the files: one vertical line per member, crossed by every wire. A failure
 * gets its own connector from the service to the files that it broke.
 */
import type { JSX } from 'preact';
import { findFailedService } from '../../fleet/causes.ts';
import { readsService } from '../../fleet/file-details.ts';
import { type ClusterMember, cluster } from '../../fleet/members.ts';
import { formatClockTime } from '../../text/quantities.ts';
import { t } from '../../text/text.ts';
import { hoverTarget } from './hover.ts';
import { type FileRow, getHostWireY, isBand, type OverviewLayout, type ServiceRow } from './layout.ts';

const WIDTH = 64;
/** Spacing between member lines, and the width allotted to each line when the lines are labeled. */
const MEMBER_SPACING = 9;
const LABELED_MEMBER_SPACING = 80;
const LABELED_WIDTH_MAX = 400;
/** Height of the member labels. */
const LABELS_HEIGHT = 62;
const CORNER_RADIUS = 5;
/** Spacing between the wires of unlabeled services. */
const THIN_WIRE_SPACING = 3;

/** When `isStuck` is set (no quorum), the store expands to show its members and no wires connect to it. */
export function Spine({ layout, isStuck }: { layout: OverviewLayout; isStuck: boolean }): JSX.Element {
  const members = cluster.value?.members ?? [];
  const n = Math.max(1, members.length);
  const width = isStuck
    ? Math.min(n * LABELED_MEMBER_SPACING, LABELED_WIDTH_MAX)
    : Math.max(WIDTH, (n + 3) * MEMBER_SPACING);
  const distance = isStuck ? width / n : MEMBER_SPACING;
  const lines = members.map((_, i) => Math.floor(width / 2 + (i - (n - 1) / 2) * distance) + 0.5);
  const height = Math.max(layout.height, 120) + (isStuck ? LABELS_HEIGHT : 0);
  const top = isStuck ? LABELS_HEIGHT : 0;
  return (
    <>
      {isStuck ? <MemberLabels members={members} /> : null}
      <svg class="spine" viewBox={`0 0 ${width} ${height}`} width={width} height={height} aria-hidden="true">
        {isStuck ? null : <path d={buildHealthyWiresPath(layout, width, lines)} />}
        {members.map(({ id, role, reachable }, i) => (
          <path
            key={id}
            class={reachable ? (role === 'leader' ? 'lead' : 'm') : 'dead'}
            d={`M${lines[i]} ${top}V${height}`}
          />
        ))}
        {isStuck ? null : <Connectors layout={layout} width={width} />}
      </svg>
    </>
  );
}

function buildHealthyWiresPath({ services, hosts }: OverviewLayout, width: number, lines: readonly number[]): string {
  const [first = width / 2, last = width / 2] = [lines[0], lines.at(-1)];
  const left = services.flatMap((row) => {
    if (!isBand(row)) return row.problem === undefined ? [row.wire] : [];
    return Array.from({ length: row.height / THIN_WIRE_SPACING }, (_, i) => row.top + i * THIN_WIRE_SPACING + 0.5);
  });
  const right = hosts.flatMap((host) =>
    host.rows.length === 0
      ? [getHostWireY(host)]
      : host.rows.filter(({ problem }) => problem === undefined).map(({ wire }) => wire),
  );
  return [...left.map((y) => `M0 ${y}H${last}`), ...right.map((y) => `M${first} ${y}H${width}`)].join('');
}

function Connectors({ layout, width }: { layout: OverviewLayout; width: number }): JSX.Element {
  const rows = layout.services.filter((row): row is ServiceRow => !isBand(row));
  const files = layout.hosts.flatMap((host) => host.rows);
  const center = Math.floor(width / 2) + 1;
  const broken = rows.filter(({ problem }) => problem !== undefined);
  const failed = files.filter(({ problem }) => problem !== undefined);
  const causes = new Map(failed.map(({ file }) => [file, findFailedService(file)]));
  const attributed = new Set<FileRow>();
  const bad = broken.map(({ service, problem, wire }) => {
    const own = failed.filter(({ file }) => causes.get(file)?.name === service.name);
    for (const each of own) attributed.add(each);
    const d =
      own.length === 0
        ? `M0 ${wire}H${center}`
        : own.map((each) => buildConnectorPath(wire, each.wire, center, width)).join('');
    return { key: service.name, level: problem!.level, d };
  });
  const unattributed = failed
    .filter((each) => !attributed.has(each))
    .map(({ file, problem, wire }) => ({ key: file.id, level: problem!.level, d: `M${center} ${wire}H${width}` }));
  const waiting = files.filter(({ file }) => file.state === 'waiting');
  return (
    <>
      <path class="go" d={waiting.map(({ wire }) => `M${center} ${wire}H${width}`).join('')} />
      {[...bad, ...unattributed].map(({ key, level, d }) => (
        <g key={key}>
          <path class="halo" d={d} />
          <path class={level} d={d} />
        </g>
      ))}
      <HoverConnectors rows={rows} files={files} center={center} width={width} />
    </>
  );
}

interface HoverConnectorsProps {
  readonly rows: readonly ServiceRow[];
  readonly files: readonly FileRow[];
  readonly center: number;
  readonly width: number;
}

/** Connects the hovered service to the files that use it, or the hovered file to the services that it uses. */
function HoverConnectors({ rows, files, center, width }: HoverConnectorsProps): JSX.Element | null {
  const { value } = hoverTarget;
  if (value === undefined) return null;
  const pairs =
    'service' in value
      ? rows
          .filter(({ service }) => service.name === value.service)
          .flatMap((row) => files.map((file) => [row, file] as const))
      : files.filter(({ file }) => file.id === value.file).flatMap((file) => rows.map((row) => [row, file] as const));
  const used = pairs.filter(([row, { file }]) => row.problem === undefined && readsService(file, row.service.name));
  const d = used.map(([row, file]) => buildConnectorPath(row.wire, file.wire, center, width)).join('');
  return d === '' ? null : <path class="go" d={d} />;
}

/** Builds a path from the left edge to the right edge, with rounded corners in the middle. */
function buildConnectorPath(from: number, to: number, center: number, width: number): string {
  const turn = Math.max(-CORNER_RADIUS, Math.min(CORNER_RADIUS, (to - from) / 2));
  if (turn === 0) return `M0 ${from}H${width}`;
  const [x, y] = [center - CORNER_RADIUS, Math.abs(turn)];
  return `M0 ${from}H${x}q${CORNER_RADIUS} 0 ${CORNER_RADIUS} ${turn}V${to - Math.sign(turn) * y}q0 ${turn} ${CORNER_RADIUS} ${turn}H${width}`;
}

function MemberLabels({ members }: { members: readonly ClusterMember[] }): JSX.Element {
  return (
    <ul class="members">
      {members.map(({ id, name, reachable, silentSince }) => (
        <li key={id} class={reachable ? undefined : 'bad'}>
          <b class="clip" title={name || id}>
            {name || id}
          </b>
          {reachable ? t('Reachable') : t('Unreachable')}
          {silentSince === null ? null : <small>{t('since {time}', { time: formatClockTime(silentSince) })}</small>}
        </li>
      ))}
    </ul>
  );
}

/** Left side of the topology diagram: one wire per service. */
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { FleetProblem } from '../../fleet/problem-text.ts';
import { buildHref } from '../../routing/route.ts';
import { pluralize, t } from '../../text/text.ts';
import { createHoverProps } from './hover.ts';
import { type Band, isBand, type OverviewLayout, type ServiceRow } from './layout.ts';
import { buildServiceUrl, InstanceTicks } from './service-parts.tsx';

export function Wires({ layout: { services, moreBroken } }: { layout: OverviewLayout }): JSX.Element {
  return (
    <>
      <ul class="threads">
        {services.map((row) =>
          isBand(row) ? (
            <LazyThinWires key={`${row.services[0]!.name}…`} band={row} />
          ) : (
            <Wire key={row.service.name} row={row} />
          ),
        )}
      </ul>
      {moreBroken === 0 ? null : (
        <p class="rest">
          <a class="bad" href={buildHref('services')}>
            {pluralize(moreBroken, '{n} more unhealthy service', '{n} more unhealthy services')}
          </a>
        </p>
      )}
    </>
  );
}

function Wire({ row: { service, problem } }: { row: ServiceRow }): JSX.Element {
  return (
    <li
      class={problem === undefined ? undefined : `broken ${problem.level}`}
      {...createHoverProps({ service: service.name })}
    >
      <a href={buildServiceUrl(service)} title={service.name}>
        {service.name}
      </a>
      <InstanceTicks service={service} />
      {problem === undefined ? null : <p>{describeServiceProblem(service, problem)}</p>}
    </li>
  );
}

/** Loaded lazily because few clusters have enough services to need it. */
function LazyThinWires({ band }: { band: Band }): JSX.Element {
  const [loaded, setLoaded] = useState<typeof import('./thin-wires.tsx')>();
  useEffect(() => void import('./thin-wires.tsx').then(setLoaded), []);
  return loaded === undefined ? (
    <li class="thin" style={{ height: `${band.height}px` }} />
  ) : (
    <loaded.ThinWires band={band} />
  );
}

function describeServiceProblem({ instances, total }: ServiceStatus, { why, title, summary }: FleetProblem): string {
  if (summary !== undefined) return summary;
  const failing = instances.filter(({ state }) => state === 'failing').length;
  if (failing === 0) return why || title;
  const text = t('{n} of {all} unhealthy', { n: failing, all: total });
  return why === '' ? text : t('{what}: {why}', { what: text, why });
}

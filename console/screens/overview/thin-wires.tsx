/** Draws a large group of healthy services as thin wires, labeling only those near the pointer. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { buildHref } from '../../routing/route.ts';
import { pluralize } from '../../text/text.ts';
import { hoverTarget } from './hover.ts';
import type { Band } from './layout.ts';
import './thin-wires.css';
import { buildServiceUrl, InstanceTicks } from './service-parts.tsx';

/** Number of labels shown on each side of the pointer. */
const LABELS_PER_SIDE = 3;

export function ThinWires({ band: { services, height } }: { band: Band }): JSX.Element {
  const [hoverIndex, setHoverIndex] = useState<number>();
  const first =
    hoverIndex === undefined
      ? 0
      : Math.max(0, Math.min(services.length - 2 * LABELS_PER_SIDE - 1, hoverIndex - LABELS_PER_SIDE));
  const near = hoverIndex === undefined ? [] : services.slice(first, first + 2 * LABELS_PER_SIDE + 1);
  return (
    <li
      class="thin"
      style={{ height: `${height}px` }}
      onMouseMove={({ currentTarget, clientY }) => {
        const { top } = currentTarget.getBoundingClientRect();
        const next = Math.min(
          services.length - 1,
          Math.max(0, Math.floor(((clientY - top) / height) * services.length)),
        );
        setHoverIndex(next);
        hoverTarget.value = { service: services[next]!.name };
      }}
      onMouseLeave={() => {
        setHoverIndex(undefined);
        hoverTarget.value = undefined;
      }}
    >
      <a href={hoverIndex === undefined ? buildHref('services') : buildServiceUrl(services[hoverIndex]!)}>
        {pluralize(services.length, '{n} healthy service', '{n} healthy services')}
      </a>
      {hoverIndex === undefined ? null : (
        <ul class="near" style={{ top: `${(hoverIndex / services.length) * height}px` }} aria-hidden="true">
          {near.map((service) => (
            <li key={service.name} class={service === services[hoverIndex] ? 'on' : undefined}>
              <span class="clip">{service.name}</span>
              <InstanceTicks service={service} />
            </li>
          ))}
        </ul>
      )}
    </li>
  );
}

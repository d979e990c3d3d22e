/** Draws a large group of healthy services as thin wires, labeling only those near the pointer. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { address } from '../../routing/route.ts';
import { count } from '../../text/text.ts';
import type { Band } from './layout.ts';
import { pointed } from './pointed.ts';
import './thin.css';
import { InstanceTicks, linkTo } from './service-parts.tsx';

/** Number of labels shown on each side of the pointer. */
const NEAR = 3;

export function Thin({ band: { services, height } }: { band: Band }): JSX.Element {
  const [at, setAt] = useState<number>();
  const first = at === undefined ? 0 : Math.max(0, Math.min(services.length - 2 * NEAR - 1, at - NEAR));
  const near = at === undefined ? [] : services.slice(first, first + 2 * NEAR + 1);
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
        setAt(next);
        pointed.value = { service: services[next]!.name };
      }}
      onMouseLeave={() => {
        setAt(undefined);
        pointed.value = undefined;
      }}
    >
      <a href={at === undefined ? address('services') : linkTo(services[at]!)}>
        {count(services.length, '{n} healthy service', '{n} healthy services')}
      </a>
      {at === undefined ? null : (
        <ul class="near" style={{ top: `${(at / services.length) * height}px` }} aria-hidden="true">
          {near.map((service) => (
            <li key={service.name} class={service === services[at] ? 'on' : undefined}>
              <span class="clip">{service.name}</span>
              <InstanceTicks service={service} />
            </li>
          ))}
        </ul>
      )}
    </li>
  );
}

import type { JSX } from 'preact';
import { Ticks } from '../../components/ticks.tsx';
import { countTicks, type FleetService } from '../../fleet/services.ts';
import { buildHref } from '../../routing/route.ts';
import { fromText } from '../../store/bytes.ts';

export const buildServiceUrl = ({ name }: FleetService) => buildHref('services', fromText(name));

export function InstanceTicks({ service }: { service: FleetService }): JSX.Element | null {
  return service.total === 0 ? <span /> : <Ticks {...countTicks(service)} />;
}

import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import type { JSX } from 'preact';
import { Ticks } from '../../components/ticks.tsx';
import { countTicks } from '../../fleet/services.ts';
import { buildHref } from '../../routing/route.ts';
import { fromText } from '../../store/bytes.ts';

export const buildServiceUrl = ({ name }: ServiceStatus) => buildHref('services', fromText(name));

export function InstanceTicks({ service }: { service: ServiceStatus }): JSX.Element | null {
  return service.total === 0 ? <span /> : <Ticks {...countTicks(service)} />;
}

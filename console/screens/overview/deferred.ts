/** The parts of the overview that load as a single chunk after the first paint. */
export { RecentActivity } from './people.tsx';
export { Topology } from './road.tsx';

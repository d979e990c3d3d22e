/** The parts of the overview that load as a single chunk after the first paint. */
export { RecentActivity } from './recent-activity.tsx';
export { Topology } from './topology.tsx';

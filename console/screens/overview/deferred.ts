/** The parts of the overview that load as a single chunk after the first paint. */
export { People } from './people.tsx';
export { Road } from './road.tsx';

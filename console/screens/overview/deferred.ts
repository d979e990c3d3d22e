/** The parts of the overview that load after its first paint, as one chunk. */
export { People } from './people.tsx';
export { Road } from './road.tsx';

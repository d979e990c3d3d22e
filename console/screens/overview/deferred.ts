/** The parts of the overview that load after its first paint, as one chunk. */
export { Legend } from './legend.tsx';
export { Marks } from './marks.tsx';
export { People } from './people.tsx';

/** The store is healthy, but the reader does not keep up with it. */
export class LagError extends Error {}

/** The store is healthy, but the reader cannot keep up with it. */
export class LagError extends Error {}

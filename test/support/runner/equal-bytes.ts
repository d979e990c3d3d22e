import { expect } from 'vitest';

// Vitest compares byte arrays element by element, which takes seconds for a megabyte.
expect.addEqualityTesters([
  (a, b) =>
    a instanceof Uint8Array && b instanceof Uint8Array && a.constructor === b.constructor
      ? Buffer.compare(a, b) === 0
      : undefined,
]);

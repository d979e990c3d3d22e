import { describe } from 'vitest';
import { startNode } from '../../../server/programs/embedded/embedded.ts';
import { textClientSuite } from '../../conformance/text-client.ts';

describe('text client', () => {
  textClientSuite(() => startNode());
});

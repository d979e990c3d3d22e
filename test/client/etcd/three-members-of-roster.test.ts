import { describe } from 'vitest';
import { threeMembersSuite } from '../../conformance/three-members.ts';
import { startCluster } from '../../support/roster.ts';

describe('client against a three-member Roster cluster behind faulty proxies', () => {
  threeMembersSuite(() => startCluster(3));
});

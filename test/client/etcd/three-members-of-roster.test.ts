import { describe } from 'vitest';
import { threeMembersSuite } from '../../conformance/three-members.ts';
import { startCluster } from '../../support/roster.ts';

describe('a client of three members of Roster behind bad proxies', () => {
  threeMembersSuite(() => startCluster(3));
});

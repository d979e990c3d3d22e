import { describe } from 'vitest';
import { recipesSuite } from '../../conformance/recipes.ts';
import { startEtcd } from '../../support/etcd.ts';
import { findPeer } from '../../support/peers.ts';
import { startRoster } from '../../support/roster.ts';

const etcd = findPeer('etcd');

describe('recipes against Roster', () => {
  recipesSuite(() => startRoster());
});

describe.skipIf(etcd === undefined)('recipes against etcd', () => {
  recipesSuite(() => startEtcd(etcd));
});

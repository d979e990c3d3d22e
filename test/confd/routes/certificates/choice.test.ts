import { expect, it } from 'vitest';
import { chooseCertificates } from '../../../../confd/routes/certificates/choice.ts';

const NOW_MS = 1_000;
const VALIDITIES = {
  expired: [0, 900],
  future: [1_100, 9_000],
  overdue: [0, 1_100],
  fresh: [900, 2_000],
  long: [0, 5_000],
};
type Kind = keyof typeof VALIDITIES;

it.for<[exact: Kind, wildcard: Kind, winner: string]>([
  ['fresh', 'long', 'exact'],
  ['overdue', 'fresh', 'wildcard'],
  ['overdue', 'overdue', 'exact'],
  ['overdue', 'future', 'exact'],
  ['expired', 'overdue', 'wildcard'],
  ['expired', 'expired', 'exact'],
])('between an exact certificate that is %s and a wildcard that is %s, chooses the %s', ([exact, wildcard, winner]) => {
  const describe = (name: string, kind: Kind) => {
    const [validFromMs, validToMs] = VALIDITIES[kind] as [number, number];
    return { names: [name], validFromMs, validToMs };
  };
  const all = { exact: describe('a.x.test', exact), wildcard: describe('*.x.test', wildcard) };
  const choices = chooseCertificates(new Map(Object.entries(all)), NOW_MS);
  expect(choices.get('a.x.test') ?? choices.get('*.x.test')).toBe(winner);
});

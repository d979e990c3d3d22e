import { describe, expect, it } from 'vitest';
import { LETS_ENCRYPT, LETS_ENCRYPT_LIMITS } from '../../../../confd/routes/certificates/settings.ts';
import { IssuanceBudget } from '../../../../confd/routes/issuer/budget.ts';
import { NO_USAGE } from '../../../../model/certificates/limit-state.ts';

const SETTINGS = { directory: LETS_ENCRYPT, limits: LETS_ENCRYPT_LIMITS };
const NOW_MS = Date.UTC(2027, 0, 1);

const toDemand = (service: string, domain = 'example.com') => ({ host: `a.${domain}`, domain, service });

/** Lets each service in turn take all the tokens that it can get. */
function drain(...services: string[]) {
  let state = NO_USAGE;
  const counts = services.map((service) => {
    let count = 0;
    for (; count < 100; count++) {
      const budget = new IssuanceBudget(state, SETTINGS, NOW_MS);
      if (budget.findShortage(['domain'], toDemand(service))) break;
      state = budget.spend(['domain'], toDemand(service));
    }
    return count;
  });
  return { state, counts };
}

describe('IssuanceBudget', () => {
  it('gives each service four fifths of what the others have left', () => {
    expect(drain('a', 'b', 'c', 'd').counts).toEqual([39, 8, 1, 0]);
  });

  it.each([[['a']], [['a', 'b', 'c']]])('names the time of the next token after %j', (services) => {
    const { state } = drain(...services);
    const findShortage = (nowMs: number) =>
      new IssuanceBudget(state, SETTINGS, nowMs).findShortage(['domain'], toDemand('a'));
    const { untilMs } = findShortage(NOW_MS)!;
    expect(findShortage(untilMs - 2)?.limit).toBe('domain');
    expect(findShortage(untilMs)).toBeUndefined();
  });

  it('does not ask again at once if only claims are in the way', () => {
    const budget = new IssuanceBudget(NO_USAGE, SETTINGS, NOW_MS);
    for (const service of `${'a'.repeat(36)}bbb`) budget.claim(['domain'], toDemand(service));
    expect(budget.findShortage(['domain'], toDemand('a'))!.untilMs).toBeGreaterThan(NOW_MS + 60_000);
  });

  it('keeps domains and CAs apart', () => {
    const { state } = drain('a');
    const staging = { ...SETTINGS, directory: 'https://staging.test' };
    expect(
      new IssuanceBudget(state, SETTINGS, NOW_MS).findShortage(['domain'], toDemand('a', 'example.net')),
    ).toBeUndefined();
    expect(new IssuanceBudget(state, staging, NOW_MS).findShortage(['domain'], toDemand('a'))).toBeUndefined();
  });

  it('withholds claimed tokens without spending them', () => {
    const { state } = drain('a', 'b');
    const budget = new IssuanceBudget(state, SETTINGS, NOW_MS);
    budget.claim(['domain'], toDemand('c'));
    expect(budget.findShortage(['domain'], toDemand('d'))?.limit).toBe('domain');
    expect(budget.spend(['domain'], toDemand('c'))).toEqual(drain('a', 'b', 'c').state);
  });
});

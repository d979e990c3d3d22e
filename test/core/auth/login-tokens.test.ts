import { describe, expect, it } from 'vitest';
import { LoginTokens } from '../../../core/auth/login-tokens.ts';
import { MemoryBackend } from '../../../server/storage/memory/memory-backend.ts';

const hash = (name: string) => name.padEnd(32, '.');
const listNames = (tokens: LoginTokens) => [...tokens.all()].map((token) => token.hash.replaceAll('.', ''));

function createTokens(total = 100, perUser = 100) {
  const backend = new MemoryBackend((task) => task());
  const tokens = new LoginTokens(backend, { total, perUser });
  const restore = () => {
    const restarted = new LoginTokens(backend, { total, perUser });
    restarted.restore(backend);
    return restarted;
  };
  return { tokens, restored: restore };
}

describe('login tokens', () => {
  it('are removed by hash, by user, or all at once', () => {
    const { tokens, restored } = createTokens();
    let index = 10;
    for (const [name, user] of [
      ['a', 'u'],
      ['b', 'u'],
      ['c', 'v'],
      ['d', 'v'],
    ] as const)
      tokens.add(hash(name), user, index++);
    tokens.revoke([hash('c'), hash('gone')]);
    expect(listNames(tokens)).toEqual(['a', 'b', 'd']);
    tokens.revokeForUser('u');
    tokens.revokeForUser('nobody');
    expect([listNames(tokens), tokens.size, tokens.get(hash('a'))]).toEqual([['d'], 1, undefined]);
    expect(listNames(restored())).toEqual(['d']);
    tokens.revokeAll();
    expect({ tokensCount: tokens.size, restoredCount: restored().size }).toEqual({ tokensCount: 0, restoredCount: 0 });
  });

  it('are evicted at the limit, least recently renewed first and starting with the same user', () => {
    const { tokens, restored } = createTokens(4, 2);
    tokens.add(hash('a'), 'u', 1);
    tokens.add(hash('b'), 'u', 2);
    tokens.renew([hash('a')], 3);
    tokens.add(hash('c'), 'u', 4);
    expect(listNames(tokens)).toEqual(['a', 'c']);
    tokens.add(hash('d'), 'v', 5);
    tokens.add(hash('e'), 'w', 6);
    expect(listNames(tokens)).toEqual(['a', 'c', 'd', 'e']);
    tokens.add(hash('f'), 'x', 7);
    expect(listNames(tokens)).toEqual(['c', 'd', 'e', 'f']);
    expect(listNames(restored())).toEqual(['c', 'd', 'e', 'f']);
  });

  it('keep their order after a restart, even if renewed together', () => {
    const { tokens, restored } = createTokens();
    for (const [i, name] of ['a', 'b', 'c', 'd'].entries()) tokens.add(hash(name), 'u', i + 1);
    tokens.renew([hash('c'), hash('gone'), hash('a')], 9);
    expect(listNames(tokens)).toEqual(['b', 'd', 'c', 'a']);
    expect(listNames(restored())).toEqual(['b', 'd', 'c', 'a']);
    expect(restored().get(hash('a')), 'its index does not change').toMatchObject({ index: 1, renewed: 9, place: 1 });
  });
});

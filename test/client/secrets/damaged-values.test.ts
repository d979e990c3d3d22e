import { expect, it } from 'vitest';
import { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { containsCiphertext, DAMAGED_REASON } from '../../../model/config/encrypted-value.ts';

const keys = SecretKeys.parse(SecretKeys.generateKeyLine('k1'), 'keys');
const SHORTEST = keys.encrypt('x');

it('fails to decrypt a value that is cut off or split anywhere in its data', () => {
  const damaged = [`postgres://web:${SHORTEST.slice(0, -1)}@db1/shop`, `${SHORTEST} ${SHORTEST.slice(0, -1)}`];
  for (let at = 'sealed(k1.'.length; at < SHORTEST.length; at++) {
    const [head, tail] = [SHORTEST.slice(0, at), SHORTEST.slice(at)];
    damaged.push(head, `${head}\n`, ...['\n', '\r\n  ', ' '].map((gap) => head + gap + tail));
  }
  for (const value of damaged) {
    expect(containsCiphertext(value), value).toBe(true);
    expect(() => keys.decrypt(value), value).toThrow(DAMAGED_REASON);
    expect(() => keys.reencrypt(value), value).toThrow(DAMAGED_REASON);
  }
});

it.each([
  'sealed(',
  'sealed(nothing)',
  'The box is sealed(see below).',
  'sealed(v1.2 and later)',
  'if (sealed(box.lid, true)) return;',
  'It looks like sealed(k1.…).',
])('leaves ordinary text alone: %s', (text) => {
  expect([containsCiphertext(text), keys.decrypt(text)]).toEqual([false, text]);
});

import { expect, it } from 'vitest';
import { generateSecret, isSecret, redactSecrets } from '../../../client/credentials/token-secret.ts';

it('generates distinct secrets that it recognizes', () => {
  const secrets = new Set(Array.from({ length: 1000 }, generateSecret));
  expect(secrets.size).toBe(1000);
  for (const secret of secrets) expect(isSecret(secret) && /^roster_[0-9A-Za-z]{49}$/.test(secret)).toBe(true);
});

it('keeps recognizing secrets that were issued earlier', () => {
  expect(isSecret('roster_00000000000000000000000000000000000000000002KrmR7')).toBe(true);
});

it('detects every typo of one character, and redacts the mistyped secret too', () => {
  const secret = generateSecret();
  for (let i = 'roster_'.length; i < secret.length; i++) {
    for (const replacement of ['', secret[i] === 'x' ? 'y' : 'x']) {
      const typo = secret.slice(0, i) + replacement + secret.slice(i + 1);
      expect(isSecret(typo)).toBe(false);
      expect(redactSecrets(`"${typo}" roster_agent`)).toBe('"roster_REDACTED" roster_agent');
    }
  }
});

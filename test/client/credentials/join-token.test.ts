import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { formatJoinToken, parseJoinToken } from '../../../client/credentials/join-token.ts';
import { generateSecret, parseApiToken, redactSecrets } from '../../../client/credentials/token-secret.ts';

const secret = generateSecret();
const words = fc.array(fc.string({ unit: 'grapheme' }), { minLength: 1, maxLength: 4 });
const tokens = fc
  .tuple(fc.string(), fc.string({ unit: 'grapheme' }), words, words)
  .map(([name, user, endpoints, caFingerprints]) => ({ name, user, endpoints, caFingerprints, secret }));

it('survives wrapped lines, and keeps its secret recognizable', async () => {
  await fc.assert(
    fc.property(tokens, (token) => {
      const text = formatJoinToken(token);
      expect(text).toMatch(/^[\w.-]+$/);
      expect(parseJoinToken(` ${text.replace(/.{72}/g, '$&\r\n')}\n`)).toEqual(token);
      expect(redactSecrets(text)).not.toContain(secret);
      expect(() => parseApiToken(text, 'it')).toThrow('is a join token');
    }),
  );
});

it('rejects every typo and truncation without quoting the secret', async () => {
  await fc.assert(
    fc.property(tokens, fc.nat(), (token, position) => {
      const text = formatJoinToken(token);
      const at = position % text.length;
      const typo = text.slice(0, at) + (text[at] === 'a' ? 'b' : 'a') + text.slice(at + 1);
      for (const damaged of [typo, text.slice(0, at), text + text])
        expect(() => parseJoinToken(damaged)).toThrow(/^(?:it|the token) [ -~]{5,80}$/);
    }),
  );
});

it('recognizes an API token', () => {
  expect(() => parseJoinToken(secret)).toThrow('use --token-file');
});

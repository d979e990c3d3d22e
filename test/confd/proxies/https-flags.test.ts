import { expect, it } from 'vitest';
import { readSettings } from '../../../confd/cli/settings.ts';
import { LETS_ENCRYPT, LETS_ENCRYPT_LIMITS } from '../../../confd/routes/certificates/settings.ts';

const ACME = '--acme-email ops@example.com --acme-domain Example.com. --secret-key-file k';
const read = async (line: string, environment = {}) =>
  (await readSettings(['--proxy', 'haproxy', ...line.split(' ')], environment))!.https;

it("orders from Let's Encrypt within its limits by default, and from another CA within the given ones", async () => {
  const { acme } = await read(ACME);
  expect(acme).toMatchObject({ directory: LETS_ENCRYPT, domains: ['example.com'], limits: LETS_ENCRYPT_LIMITS });
  const raised = { domain: { count: 500, periodMs: 7 * 86_400_000 } };
  const limit = '--acme-limit domain=500/7d';
  expect((await read(`${ACME} ${limit} --acme-directory staging`)).acme?.limits).toEqual({
    ...acme?.limits,
    ...raised,
  });
  expect((await read(`${ACME} ${limit} --acme-directory https://ca.test/dir`)).acme?.limits).toEqual(raised);
});

it('is turned off by an empty address', async () => {
  expect(await read('--acme-email=', { CONFD_ACME_DOMAIN: 'a.com' })).toMatchObject({ acme: undefined });
});

it.for([
  ['--acme-email a@b.c --secret-key-file k', 'requires --acme-domain'],
  ['--acme-email a@b.c --acme-domain b.c', 'requires --secret-key-file'],
  ['--certificate-group internal', 'requires --secret-key-file'],
  ['--acme-domain b.c', 'requires --acme-email'],
  [`${ACME} --certificate-group a/b`, 'lowercase letters'],
  [`${ACME} --acme-email a@b.c,d@b.c`, 'one address'],
  [`${ACME} --acme-domain *`, 'name each domain'],
  [`${ACME} --acme-domain *.b.c`, 'includes its subdomains'],
  [`${ACME} --acme-domain b.c";`, 'letters, digits'],
  [`${ACME} --acme-directory http://ca.test/`, 'https://'],
  [`${ACME} --acme-limit orders=0/1h`, 'NAME=COUNT/DURATION'],
  [`${ACME} --acme-limit weekly=1/1h`, 'NAME=COUNT/DURATION'],
])('rejects %s', async ([line, message]) => {
  await expect(read(line!)).rejects.toThrow(message);
});

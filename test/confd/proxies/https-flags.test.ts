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

it('uses the DNS hook for all domains, or for the named ones', async () => {
  expect((await read(ACME)).acme?.dnsDomains).toEqual([]);
  const resolvers = ['10.0.0.2', '10.0.0.2:5353', 'fd00::1', '[fd00::1]:53'];
  const hook = `${ACME} --acme-dns-hook /hook --acme-dns-resolver ${resolvers.join()}`;
  expect((await read(hook)).acme).toMatchObject({ dnsDomains: ['example.com'], dns: { hook: '/hook', resolvers } });
  expect((await read(`${hook} --acme-dns-domain a.example.com`)).acme?.dnsDomains).toEqual(['a.example.com']);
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
  [`${ACME} --acme-dns-domain example.com`, 'requires --acme-dns-hook'],
  [`${ACME} --acme-dns-hook /hook --acme-dns-domain b.c`, 'not in an --acme-domain'],
  [`${ACME} --acme-dns-hook /hook --acme-dns-resolver dns.test`, 'expected an IP address'],
  [`${ACME} --acme-dns-hook /hook --acme-dns-resolver 10.0.0.2:0`, 'expected an IP address'],
  [`${ACME} --acme-eab-kid k`, 'requires --acme-eab-key-file'],
  [`${ACME} --acme-eab-key-file k`, 'requires --acme-eab-kid'],
])('rejects %s', async ([line, message]) => {
  await expect(read(line!)).rejects.toThrow(message);
});

import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { CERTIFICATES_PREFIX } from '../../../model/certificates/record-keys.ts';
import { PROVIDER_TOKEN, startChallengeDns } from '../../support/challenge-dns.ts';
import { requirePeers } from '../../support/peers.ts';
import { HttpsRig, handshake, readStates, until } from './https-rig.ts';

it('two load balancers serve and renew one wildcard certificate from a CA with external account binding', async (context) => {
  const peers = requirePeers(context, 'haproxy', 'pebble', 'pebble-challtestsrv');
  const dns = await startChallengeDns(peers['pebble-challtestsrv']);
  onTestFinished(() => dns.stop());
  const rig = new HttpsRig({ proxy: 'haproxy', program: peers.haproxy });
  onTestFinished(() => rig.close());
  const macKey = randomBytes(32).toString('base64url');
  await rig.open(peers.pebble, { lifetimeSeconds: 24, dnsServer: dns.address, macKeys: { customer: macKey } });
  const [first] = rig.balancers;
  const macKeyFile = join(first.directory, 'eab.key');
  await writeFile(macKeyFile, `${macKey}\n`, { mode: 0o600 });
  await dns.setAlias('_acme-challenge.example.com.', 'challenges.example.net.');
  await first.register('shop/1', ['*.example.com', 'example.com', 'www.example.com']);
  await rig.start([
    ...rig.acmeFlags.filter((flag) => flag !== '--acme-skip-check'),
    `--acme-dns-hook=${dns.hook}`,
    `--acme-dns-resolver=${dns.address}`,
    '--acme-eab-kid=customer',
    `--acme-eab-key-file=${macKeyFile}`,
  ]);

  const expectServed = (host: string, name: string, replaced?: string): Promise<string> =>
    until(async () => {
      const [one, other] = await Promise.all(rig.balancers.map((each) => handshake(each, host, rig.pebble.root)));
      expect(one).toMatchObject({ subjectAltName: `DNS:${name}`, serialNumber: other!.serialNumber });
      expect(one!.serialNumber).not.toBe(replaced);
      return one!.serialNumber;
    });
  const serial = await expectServed('any.example.com', '*.example.com');
  await expectServed('www.example.com', '*.example.com');
  await expectServed('example.com', 'example.com');
  await expectServed('any.example.com', '*.example.com', serial);
  await until(async () => expect((await readStates(first))['*.example.com']).toBe('valid acme'));

  // The wildcard and its apex take turns at their common name.
  const calls = dns.listCalls().slice(0, 4);
  const records = calls.flatMap((call) => /^present (challenges\.example\.net\. [\w-]{43})$/.exec(call)?.[1] ?? []);
  expect(records).toHaveLength(2);
  expect(calls).toEqual(records.flatMap((record) => [`present ${record}`, `cleanup ${record}`]));
  await until(async () => {
    const keys = await first.ctl('get', '--prefix', '--keys-only', CERTIFICATES_PREFIX);
    expect(keys).toContain('/acme/*.example.com');
    expect(keys).not.toContain('/challenges/');
  });
  const published = [await first.ctl('get', '--prefix', '/'), ...rig.balancers.map(({ log }) => log)].join();
  for (const secret of [macKey, PROVIDER_TOKEN]) expect(published).not.toContain(secret);
});

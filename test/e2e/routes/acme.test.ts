import { describe, expect, it } from 'vitest';
import { CERTIFICATES_PREFIX } from '../../../model/certificates/record-keys.ts';
import { findPeer } from '../../support/peers.ts';
import type { Balancer } from './balancer.ts';
import { DEBIAN_BUILDS, selectBuilds } from './builds.ts';
import { HttpsRig, handshake, readCertificateReport, readStates, until } from './https-rig.ts';

const pebble = findPeer('pebble');
const CHALLENGE = '/.well-known/acme-challenge/';
const DENY_ALL = { nginx: 'return 403;', haproxy: 'http-request deny', caddy: 'respond 403' };

async function findIssuer({ balancers }: HttpsRig): Promise<[issuer: Balancer, other: Balancer]> {
  return until(async () => {
    const reports = await Promise.all(balancers.map(readCertificateReport));
    const issuers = balancers.filter((_, at) => reports[at]?.isIssuer);
    expect(issuers).toHaveLength(1);
    return [issuers[0]!, balancers.find((each) => each !== issuers[0])!];
  });
}

async function expectServed({ balancers, pebble }: HttpsRig, host: string): Promise<string> {
  return until(async () => {
    const [first, second] = await Promise.all(balancers.map((each) => handshake(each, host, pebble.root)));
    expect(first!.serialNumber).toBe(second!.serialNumber);
    for (const each of balancers) expect((await readStates(each))[host]).toBe('valid acme');
    return first!.serialNumber;
  });
}

function expectOrders({ balancers, pebble }: HttpsRig, count: number): void {
  const events = balancers.flatMap(({ log }) => log.match(/.*(?:ordering|obtain) a certificate.*/g) ?? []);
  // Pebble gives its name server, which runs in this process, only 2 s. A busy machine can therefore fail a valid order.
  const timeouts = events.filter((event) => /while resolving URL .* i\/o timeout/.test(event));
  expect(pebble.countOrders() - timeouts.length, events.join('\n')).toBe(count);
}

describe.skipIf(pebble === undefined).concurrent('automatic certificates', () => {
  it.for(selectBuilds(DEBIAN_BUILDS))(
    'are served by both load balancers with %s, whichever one receives the challenge',
    async ([, build], { skip, onTestFinished }) => {
      if (build.program === undefined) skip();
      const rig = new HttpsRig(build);
      onTestFinished(() => rig.close());
      await rig.open(pebble, { nonceRejectionPercent: 25 });
      const [first] = rig.balancers;
      for (const each of rig.balancers) await each.writeInclude('closed.example.com', DENY_ALL[build.proxy]);
      await first.register('other/1', ['notexample.com', '*.wild.example.com', `shop.localhost${CHALLENGE}`]);
      if (build.proxy === 'caddy') {
        // Caddy keeps serving its own certificate until Roster has one.
        await first.start();
        await until(() => handshake(first, 'shop.localhost'));
        await first.stopRenderer();
      }
      await first.register('closed/1', ['closed.example.com']);
      const flags = [`--secret-key-file=${rig.keyFile}`, '--https-redirect', ...rig.acmeFlags];
      await Promise.all(rig.balancers.map((each) => each.start([...flags, `--confdir=${each.confDir}`], true)));
      if (build.proxy === 'caddy') await until(() => handshake(first, 'shop.localhost'));
      const [issuer, other] = await findIssuer(rig);
      await expectServed(rig, 'shop.localhost');
      await expectServed(rig, 'closed.example.com');

      for (const [name, target] of Object.entries({ a: issuer, b: other })) {
        rig.target = target;
        await first.register(`${name}/1`, [`${name}.example.com`]);
        await expectServed(rig, `${name}.example.com`);
        expect(await other.ask(`${name}.example.com`, '/', { ca: rig.pebble.root })).toBe(name);
      }
      expectOrders(rig, 4);
      for (const { log } of rig.balancers)
        expect(log).not.toMatch(/"obtaining certificate","identifier":"\w+\.example\.com"/);
      if (build.proxy === 'caddy') {
        // Outside the domains, Caddy keeps only the hosts that it already had.
        const files = await Promise.all(rig.balancers.map((each) => each.readFile()));
        expect(files.map((text) => text.includes('https://notexample.com'))).toEqual([true, false]);
        expect((await readCertificateReport(rig.balancers[1]))!.entries).toContainEqual(
          expect.objectContaining({
            name: 'notexample.com',
            detail: expect.stringContaining('not in an --acme-domain'),
          }),
        );
      }

      // No route can answer a challenge in the domains, and the other hosts keep the path.
      for (const host of ['x.wild.example.com', 'A.Example.com.', 'unrouted.example.com', 'shop.localhost'])
        for (const token of ['', '%3Cb%3E', 'a/b', 'a.b'])
          expect(await other.ask(host, CHALLENGE + token), `${host} ${token}`).toBe(404);
      expect(await other.ask('notexample.com', `${CHALLENGE}token`)).toBe('other');
      const proof = '/.well-known/pki-validation/proof.txt';
      for (const host of ['x.wild.example.com', 'A.Example.com.']) expect(await other.ask(host, proof), host).toBe(404);
      expect(await other.ask('a.example.com', proof, { ca: rig.pebble.root })).toBe(404);
      expect(await rig.balancers[1].ask('notexample.com', proof)).toBe('other');
      expect(await other.ask('a.example.com')).toBe(308);
      await until(async () =>
        expect(await readStates(other)).toMatchObject({
          'notexample.com': expect.stringMatching(/^missing/),
          '*.wild.example.com': expect.stringMatching(/^missing/),
        }),
      );
    },
  );

  const [, haproxy] = selectBuilds(['haproxy']).find(([name]) => name === 'haproxy') ?? [];

  it.skipIf(!haproxy?.program)('survive an emptied store and a killed issuer without a new order', async (context) => {
    const rig = new HttpsRig(haproxy!);
    context.onTestFinished(() => rig.close());
    await rig.open(pebble);
    const { client } = rig.balancers[0];
    await rig.balancers[0].register('a/1', ['a.example.com']);
    await rig.start(rig.acmeFlags);
    const serial = await expectServed(rig, 'a.example.com');

    await client.delete('/', { prefix: true });
    await rig.balancers[0].register('a/2', ['a.example.com']);
    await until(async () => expect(await client.get(`${CERTIFICATES_PREFIX}default/acme/a.example.com`)).toBeDefined());
    const [issuer, other] = await findIssuer(rig);
    await issuer.killRenderer();
    // The proxy of the dead renderer still answers.
    rig.target = issuer;
    await other.register('b/1', ['b.example.com']);
    await until(() => handshake(other, 'b.example.com', rig.pebble.root));
    await issuer.start([`--secret-key-file=${rig.keyFile}`, ...rig.acmeFlags], true);
    await expectServed(rig, 'b.example.com');
    expect(await expectServed(rig, 'a.example.com')).toBe(serial);
    expectOrders(rig, 2);
  });

  it.skipIf(!haproxy?.program)(
    'keep their CA while a load balancer has other flags, which is reported',
    async (context) => {
      const rig = new HttpsRig(haproxy!);
      context.onTestFinished(() => rig.close());
      await rig.open(pebble);
      const [first, second] = rig.balancers;
      const keyFlag = `--secret-key-file=${rig.keyFile}`;
      const expectProblem = (pattern: RegExp) =>
        until(async () => expect((await first.readReport())?.routing?.certificateProblems.join()).toMatch(pattern));
      await first.register('a/1', ['a.example.com']);
      await first.start([keyFlag, ...rig.acmeFlags]);
      await until(() => handshake(first, 'a.example.com'));
      await second.start([keyFlag]);
      await expectProblem(/different --acme flags.*no --acme-email on lb2/);

      await second.start([keyFlag, ...rig.acmeFlags, '--acme-directory=https://127.0.0.1:1/other']);
      await expectProblem(/other for .* on lb2/);
      await first.stopRenderer();
      await until(async () => {
        const { certificates, certificateProblems } = (await second.readReport())!.routing!;
        expect(certificateProblems).toEqual([
          expect.stringMatching(/the group's CA is .* until it has been changed on lb1 too/),
        ]);
        expect(certificates?.isIssuer).toBeUndefined();
      });
      const rotatedVote = '/_roster/certificates/default/members/votes/lb0';
      await second.client.put(rotatedVote, 'encrypted with a key that has been removed');
      await until(async () =>
        expect((await second.readReport())!.routing!.certificateProblems.join()).toContain('changed on lb0, lb1 too'),
      );
      await second.client.delete(rotatedVote);
      // Now the second one is the oldest member.
      await first.start([keyFlag, ...rig.acmeFlags], true);
      await until(async () => expect((await findIssuer(rig))[0]).toBe(first));

      await first.start([keyFlag, ...rig.acmeFlags, '--acme-directory=https://127.0.0.1:1/other'], true);
      await until(async () => expect((await findIssuer(rig))[0]).toBe(second));
    },
  );

  it.skipIf(!haproxy?.program)('are replaced without a gap after a leak', async (context) => {
    const rig = new HttpsRig(haproxy!);
    context.onTestFinished(() => rig.close());
    await rig.open(pebble);
    const [first] = rig.balancers;
    const run = (...args: string[]) => first.ctl('certificate', ...args, '--secret-key-file', rig.keyFile);
    const readAccount = async () => JSON.parse(await run('account', '-w', 'json')).accounts[0].url;
    await first.register('a/1', ['a.example.com']);
    await rig.start(rig.acmeFlags);
    const serial = await expectServed(rig, 'a.example.com');
    const account = await readAccount();
    expect(await run('account')).toContain(account);

    expect(await run('delete', '--account')).toContain(`Deactivated ${account}.`);
    await until(async () => expect(await readAccount()).not.toBe(account));
    expect(await run('revoke', 'A.example.com')).toContain('Revoked the certificate for a.example.com.');
    expect(await rig.pebble.readStatus(serial)).toBe('Revoked');
    const served: unknown[] = [];
    await until(async () => {
      served.push(await handshake(first, 'a.example.com').then(({ serialNumber }) => serialNumber, String));
      expect(served.at(-1)).not.toBe(serial);
    });
    expect(served.at(-1)).toBe(await expectServed(rig, 'a.example.com'));
  });

  it.skipIf(!haproxy?.program)('are renewed, also after a reset of the CA, or report why not', async (context) => {
    const rig = new HttpsRig(haproxy!);
    context.onTestFinished(() => rig.close());
    await rig.open(pebble, { lifetimeSeconds: 40 });
    await rig.balancers[0].register('a/1', ['a.example.com']);
    await rig.start(rig.acmeFlags);
    const serial = await expectServed(rig, 'a.example.com');
    await until(async () => expect(await expectServed(rig, 'a.example.com')).not.toBe(serial));
    // The new certificate must chain to the new root.
    await rig.pebble.restart();
    await expectServed(rig, 'a.example.com');

    const [issuer] = await findIssuer(rig);
    await rig.pebble.kill();
    // The successor has never reached the CA, so it does not know the CA's time.
    await until(async () => {
      const { certificates, certificateProblems } = (await issuer.readReport())!.routing!;
      expect(certificates?.isIssuer).toBeUndefined();
      expect(certificateProblems[0]).toMatch(/^cannot order certificates.*ECONNREFUSED/);
    });
    await until(async () => {
      const stdout = await issuer.ctl('certificate', 'list', '-w', 'json');
      const [{ details, nextAttempt }] = JSON.parse(stdout);
      expect(details[0].text).toMatch(/^not renewed yet: .*ECONNREFUSED/);
      expect(Math.abs(Date.parse(nextAttempt) - Date.now())).toBeLessThan(60_000);
    });
  });
});
